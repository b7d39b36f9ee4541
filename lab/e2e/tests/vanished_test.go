package tests

import (
	"strings"
	"time"

	"belay.dev/lab/e2e/labtest"
)

func (x *box) definesRoutes() {
	x.t.Helper()
	x.applies(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: routes.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: routes, kind: Route}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`)
	labtest.Until(x.t, time.Minute, "the API to serve routes", func() bool {
		_, err := x.n.Must(x.t.Context(), "k3s", "kubectl", "get", "routes.shop.example")
		return err == nil
	})
}

// losesObjectWithItsCRD does what a reinstall of a chart does. The rollback keeps the datastore, as that of one of several
// servers does, so only the printed command brings the object back.
func (x *box) losesObjectWithItsCRD() {
	x.definesRoutes()
	x.applies("{apiVersion: shop.example/v1, kind: Route, metadata: {name: wiki, namespace: shop}, spec: {host: wiki.test}}\n")
	x.soakingTo(patchTo, "--rollback-mode", "binary-only")
	x.kubectl("delete", "crd", "routes.shop.example", "--wait=false")
	r := x.end(5 * time.Minute)
	x.check(r, 3, "upgrade", "(a CRD is deleted)")
	expectWords(x.t, causeOf(r), "Route shop/wiki")
	_, command, found := strings.Cut(r.Report.Next[0], "from the run's backup: ")
	if !found {
		x.t.Fatalf("the report does not begin with the command: %q", r.Report.Next)
	}
	x.definesRoutes()
	x.types(command)
	if host := x.kubectl("get", "routes.shop.example", "wiki", "-n", "shop", "-o", "jsonpath={.spec.host}"); host != "wiki.test" {
		x.t.Errorf("the route is back with the host %q", host)
	}
}

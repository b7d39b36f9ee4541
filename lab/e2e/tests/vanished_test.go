package tests

import (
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

// losesObjectWithItsCRD does what a reinstall of a chart does. That is damage, so the rollback copy brings the object back.
func (x *box) losesObjectWithItsCRD() {
	x.definesRoutes()
	x.applies("{apiVersion: shop.example/v1, kind: Route, metadata: {name: wiki, namespace: shop}, spec: {host: wiki.test}}\n")
	x.soakingTo(patchTo)
	x.kubectl("delete", "crd", "routes.shop.example", "--wait=false")
	r := x.end(5 * time.Minute)
	x.check(r, 3, "upgrade", "(a CRD is deleted)")
	expectWords(x.t, causeOf(r), "Route shop/wiki")
	x.wentBackBy(r.Report, "keep", "started", "swapped-back")
	if host := x.kubectl("get", "routes.shop.example", "wiki", "-n", "shop", "-o", "jsonpath={.spec.host}"); host != "wiki.test" {
		x.t.Errorf("the route is back with the host %q", host)
	}
}

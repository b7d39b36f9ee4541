package tests

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/neighbour"
	"belay.dev/lab/e2e/release"
)

// sites are an Ingress, an IngressRoute and the load balancer of an ingress
// controller, which leads to a web server of the test.
const sites = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ingressroutes.traefik.io}
spec:
  group: traefik.io
  scope: Namespaced
  names: {kind: IngressRoute, listKind: IngressRouteList, plural: ingressroutes, singular: ingressroute}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: shop}
spec:
  rules:
  - host: shop.example
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
  - host: broken.example
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: kube-system}
spec: {type: LoadBalancer, ports: [{name: web, port: %[2]d}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: traefik-1, namespace: kube-system, labels: {kubernetes.io/service-name: traefik}}
addressType: IPv4
endpoints: [{addresses: [%[1]s]}]
ports: [{name: web, port: %[2]d}]
`

const sitesOfTraefik = `apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: farm, namespace: shop}
spec: {routes: [{match: "Host(` + "`farm.example`" + `) && PathPrefix(` + "`/cows`" + `)"}]}
`

// ingress stands in for Traefik on the node.
type ingress struct {
	// forgets is whether it answers 404 for shop.example.
	forgets   func() bool
	asked     atomic.Int64
	neighbour neighbour.Neighbour
}

func (i *ingress) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.asked.Add(1)
	host, _, _ := strings.Cut(r.Host, ":")
	switch {
	case host == "shop.example" && !i.forgets(), i.neighbour.Serves(host):
		w.WriteHeader(http.StatusOK)
	case host == "farm.example" && r.URL.Path == "/cows":
		w.WriteHeader(http.StatusUnauthorized) // it wants a login
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// publishes gives the cluster sites that lead to a web server on the node.
func (x *box) publishes(i *ingress) {
	x.t.Helper()
	const port = 8080
	l, err := x.n.Listen(fmt.Sprintf("%s:%d", x.n.Address, port))
	if err != nil {
		x.t.Fatal(err)
	}
	server := &http.Server{Handler: i}
	go func() { _ = server.Serve(l) }()
	x.t.Cleanup(func() { _ = server.Close() })
	for name, text := range map[string]string{"1-sites": fmt.Sprintf(sites, x.n.Address, port), "2-traefik": sitesOfTraefik} {
		if err := x.n.PutString(x.t.Context(), "/root/"+name+".yaml", 0o600, text); err != nil {
			x.t.Fatal(err)
		}
	}
	x.kubectl("apply", "--validate=false", "-f", "/root/1-sites.yaml")
	x.kubectl("wait", "--for=condition=Established", "crd/ingressroutes.traefik.io", "--timeout=30s")
	x.kubectl("apply", "--validate=false", "-f", "/root/2-traefik.yaml")
	x.kubectl("patch", "service", "traefik", "-n", "kube-system", "--subresource=status", "--type=merge", "-p",
		fmt.Sprintf(`{"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, x.n.Address))
}

// TestSitesThatAreForgotten: the new version runs well, and the ingress
// controller answers 404 for a site that it served before. A busy neighbour neither
// hides that, nor causes a rollback of the good release.
func TestSitesThatAreForgotten(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	newRuns := func() bool {
		now, err := x.n.Must(x.t.Context(), k3s.Binary, "--version")
		return err == nil && strings.Contains(now, labtest.To)
	}
	web := &ingress{forgets: newRuns, neighbour: neighbour.Neighbour{Shell: x.n.Must, Image: "busybox:lab", Logf: t.Logf}}
	x.publishes(web)
	x.hasShortDeadlines()

	r := x.runBeside(&web.neighbour, 3, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if r.Report.State() != "restored" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	no, _ := x.journal().Find("gate", "n1.soak")
	site := fmt.Sprintf("http://shop.example:%d/", 8080)
	if want := site + " returned 200 before, and now returns 404"; !strings.Contains(no.Says, want) || no.Name != "routes" {
		t.Errorf("the soak says %q of %s, wanted %q", no.Says, no.Name, want)
	}
	// The old version serves it again.
	for _, s := range r.Report.Sites {
		if s.Now == nil || s.Now.Status != s.Before.Status || (s.URL == site) != (s.Away != "0s") {
			t.Errorf("%s: %+v, %+v, away %s", s.URL, s.Before, s.Now, s.Away)
		}
	}

	// The site that was broken before changes nothing.
	web.forgets = func() bool { return false }
	x.b.Env = nil
	x.offer(release.Default())
	r = x.runBeside(&web.neighbour, 0, "upgrade", "--to", labtest.To, "--soak", "5s", "--yes")
	if len(r.Report.Sites) != 2 {
		t.Fatalf("the sites that answered before: %+v", r.Report.Sites)
	}
	for _, s := range r.Report.Sites {
		if s.Now == nil || s.Now.Status != s.Before.Status || s.Away != "0s" {
			t.Errorf("%s: %+v, %+v, away %s", s.URL, s.Before, s.Now, s.Away)
		}
	}
}

package tests

import (
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/oracle/advisory"
)

func (x *box) sight() *oracle.Sight {
	x.t.Helper()
	s, err := oracle.Look(x.t.Context(), connect(x.t, x.n))
	if err == nil {
		err = x.addMachines(x.t.Context(), s.Bystanders)
	}
	if err != nil {
		x.t.Fatal(err)
	}
	return s
}

// judgeReport demands that the cluster, as it is now, contradicts no claim of the report.
func (x *box) judgeReport(r *belay.Report, truth oracle.Truth) {
	x.t.Helper()
	var err error
	if truth.Advisories, err = advisory.Read(cache.Knowledge()); err != nil {
		x.t.Fatal(err)
	}
	truth.After = x.sight()
	untrue, err := oracle.FalseClaims(r.JSON, truth)
	if err != nil {
		x.t.Fatal(err)
	}
	if len(untrue) > 0 {
		x.t.Errorf("the report says %q, and is not true:\n%s", r.Verdict, strings.Join(untrue, "\n"))
	}
}

const lateWork = `apiVersion: v1
kind: ConfigMap
metadata: {name: prices, namespace: shop}
data: {tea: "2.50"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: scales, namespace: shop}
spec:
  selector: {matchLabels: {app: scales}}
  template:
    metadata: {labels: {app: scales}}
    spec:
      containers: [{name: scales, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`

// writesLateWork is a user who goes on working in the soak. Without `apply`, no annotation holds a copy of the objects.
func (x *box) writesLateWork() (keys []string) {
	x.t.Helper()
	x.types("k3s kubectl create --validate=false -f - <<'END'\n" + lateWork + "END")
	return []string{"configmaps shop/prices", "deployments.apps shop/scales"}
}

// getsLateWorkBack types the one command that the report prints.
func (x *box) getsLateWorkBack(r *belay.Report) {
	x.t.Helper()
	if r.Lost == nil || r.Lost.Saved == nil {
		x.t.Fatalf("the report names no file with the lost objects: %q", r.Next)
	}
	saved := r.Lost.Saved
	if rights := labtest.Must(x.t, x.n, "stat", "-c", "%U %a", saved.File); rights != "root 600" {
		x.t.Errorf("%s may hold Secrets, and has the rights %s", saved.File, rights)
	}
	out := x.types(saved.Command)
	applied := 0
	for line := range strings.Lines(out) {
		if words := strings.Fields(line); len(words) == 2 && strings.Contains(words[0], "/") {
			applied++
		}
	}
	if applied != saved.Objects || strings.Contains(out, "/scales-") {
		x.t.Errorf("%s should apply %d objects, and none that a controller makes:\n%s", saved.Command, saved.Objects, out)
	}
	if tea := x.kubectl("get", "configmap", "prices", "-n", "shop", "-o", "jsonpath={.data.tea}"); tea != "2.50" {
		x.t.Errorf("the ConfigMap is back with %q", tea)
	}
	labtest.Until(x.t, 2*time.Minute, "the lost Deployment to run again", func() bool {
		return x.kubectl("get", "deployment", "scales", "-n", "shop", "-o", "jsonpath={.status.readyReplicas}") == "1"
	})
}

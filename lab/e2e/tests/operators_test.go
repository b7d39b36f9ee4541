package tests

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// operator keeps running, but exits at its start if its test succeeds. It mounts the node's root, so that the lab really runs its
// command. Services have no data path in the lab, so it asks the server of its node unless Belay names one.
const operator = `apiVersion: v1
kind: ServiceAccount
metadata: {name: NAME, namespace: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: NAME, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: NAME, namespace: shop}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME, namespace: shop}
spec:
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME, kind: operator}}
    spec:
      serviceAccountName: NAME
      terminationGracePeriodSeconds: 0
      nodeSelector: {kubernetes.io/hostname: n1}
      volumes: [{name: root, hostPath: {path: /}}]
      containers:
        - name: main
          image: docker.io/rancher/mirrored-pause:3.6
          imagePullPolicy: Never
          securityContext: {privileged: true}
          volumeMounts: [{name: root, mountPath: /run/host, readOnly: true}]
          command:
            - sh
            - -c
            - |
              host=$(KUBERNETES_SERVICE_HOST); [ $host != 10.43.0.1 ] || host=127.0.0.1
              version() { /usr/local/bin/k3s kubectl --server https://$host:6443 get --raw /version; }
              if TEST; then echo "NAME cannot go on"; exit 1; fi
              exec sleep infinity
`

func (x *box) runsOperator(name, test string) {
	x.t.Helper()
	x.applies(strings.NewReplacer("NAME", name, "TEST", test).Replace(operator))
	x.kubectl("-n", "shop", "rollout", "status", "deployment/"+name, "--timeout=60s")
}

// operatorsAreWhole waits until each operator has one ready pod, which belongs to its ReplicaSet and has no label of Belay.
func (x *box) operatorsAreWhole(count int) {
	x.t.Helper()
	const each = `{range .items[*]}{.status.conditions[?(@.type=="Ready")].status} {.metadata.ownerReferences[*].controller} ` +
		`{.metadata.labels.upgrade\.belay/restart};{end}`
	labtest.Until(x.t, time.Minute, "one plain pod of each operator", func() bool {
		pods := x.kubectl("-n", "shop", "get", "pods", "-l", "kind=operator", "-o", "jsonpath="+each)
		return pods == strings.Repeat("True true ;", count)
	})
}

func (x *box) rollsBackForOperator(r belay.Result) {
	x.t.Helper()
	x.check(r, 3, "upgrade")
	if !r.Says("Deployment shop/kafka") || !r.Says("kafka cannot go on") {
		x.t.Errorf("the cause lacks the operator or its log:\n%s", r)
	}
	x.allHave(labtest.From)
}

var crashesOnNewVersion = fmt.Sprintf("version | grep -qF '%s'", labtest.To)

var upgradeWithRestarts = []string{"upgrade", "--to", labtest.To, "--restart", "shop/broken", "--soak", "2s", "--yes"}

// TestOperatorRestarts: an operator that cannot start on the new version rolls the upgrade back, also if Belay is killed while the
// old pod is outside its ReplicaSet. One that cannot start on either version is only reported. An application that may only
// read the API is no operator, and keeps its pod.
func TestOperatorRestarts(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, local)
	x.runsOperator("kafka", crashesOnNewVersion)
	x.runsOperator("broken", "test -e /root/broken")
	x.runsOperator("reader", "false")
	x.runsDependentUnits()
	labtest.Must(t, x.n, "touch", "/root/broken")

	p, err := x.b.Start(t.Context(), append(slices.Clone(upgradeWithRestarts), "--restart", "shop/kafka")...)
	if err != nil {
		t.Fatal(err)
	}
	x.waitFor("", "intent", "n1.soak", 5*time.Minute)
	labtest.Until(t, time.Minute, "the old pod to leave its ReplicaSet", func() bool {
		return x.kubectl("-n", "shop", "get", "pods", "-l", "upgrade.belay/restart", "-o", "name") != ""
	})
	if err := p.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	x.check(x.waited(p), belay.Killed, "upgrade", "(killed)")
	x.rollsBackForOperator(x.run(3, "resume"))
	x.operatorsAreWhole(3)
	labtest.Must(t, x.n, "systemctl", "is-active", "behind-tunnel.service")

	x.kubectl("-n", "shop", "delete", "deployment", "kafka", "--cascade=foreground")
	r := x.run(0, upgradeWithRestarts...)
	if want := []belay.LeftOpen{{What: "operator", Name: "Deployment shop/broken"}}; !slices.Equal(r.Report.LeftOpen, want) {
		t.Errorf("left open: %v", r.Report.LeftOpen)
	}
	x.operatorsAreWhole(2)
	x.tidy()
}

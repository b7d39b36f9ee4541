package tests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// chartJob is what K3s' Helm controller makes of a chart. Its pod fits on no
// node, so that the test may say how it fares: the bench's containers never end.
func chartJob(chart string) string {
	return `apiVersion: batch/v1
kind: Job
metadata: {name: helm-install-` + chart + `, namespace: kube-system, labels: {helmcharts.helm.cattle.io/chart: ` + chart + `}}
spec:
  backoffLimit: 1000
  template:
    metadata: {labels: {helmcharts.helm.cattle.io/chart: ` + chart + `}}
    spec:
      restartPolicy: OnFailure
      nodeSelector: {runs: nowhere}
      containers: [{name: helm, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`
}

// begin hands a chart to the cluster.
func (x *box) begin(chart string) {
	x.t.Helper()
	if err := x.n.PutString(x.t.Context(), "/root/"+chart+".yaml", 0o600, chartJob(chart)); err != nil {
		x.t.Fatal(err)
	}
	x.kubectl("apply", "--validate=false", "-f", "/root/"+chart+".yaml")
	labtest.Until(x.t, 60*time.Second, "the job of "+chart+" to fail", func() bool { return x.failed(chart, 1) })
}

// failed says that the job of a chart has failed so often; false while nobody
// hears it.
func (x *box) failed(chart string, often int) bool {
	pod, err := k3s.Kubectl(x.t.Context(), x.n, "get", "pods", "-n", "kube-system", "-l", "helmcharts.helm.cattle.io/chart="+chart, "-o", "name")
	if err != nil || pod == "" {
		return false
	}
	status := fmt.Sprintf(`{"status": {"containerStatuses": [{"name": "helm", "image": "helm", "imageID": "", "ready": false, "restartCount": %d,
		"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": 1}}}]}}`, often-1)
	_, err = k3s.Kubectl(x.t.Context(), x.n, "patch", strings.TrimSpace(pod), "-n", "kube-system", "--subresource=status", "--type=merge", "-p", status)
	return err == nil
}

// TestChartThatFails: all pods run, and the new version cannot install a chart.
// The run ended as done.
func TestChartThatFails(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	x.begin("broken-before")
	x.witness()
	x.soaking()
	x.begin("ingress-of-ours")
	failures := 1
	labtest.Until(t, 120*time.Second, "the soak to say no", func() bool {
		failures++
		x.failed("ingress-of-ours", failures)
		_, no := x.journal().Find("gate", "n1.soak")
		return no
	})
	r := x.end(180 * time.Second)
	x.check(r, 3, "upgrade", "(a chart fails)")
	if r.Report.State() != "restored" {
		t.Fatalf("it ended %s", r.Report.State())
	}
	if no, _ := x.journal().Find("gate", "n1.soak"); !strings.Contains(no.Says, "kube-system/helm-install-ingress-of-ours has failed") {
		t.Errorf("the soak says %+v", no)
	}
	x.judge(cutOf(x.journal()), r.Report, false)
}

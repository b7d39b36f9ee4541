package server

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"belay.test/dist/components"
)

// helmJob takes the chart's name, the job's image, the chart's address, and the command.
const helmJob = `apiVersion: v1
kind: ServiceAccount
metadata: {name: helm-%[1]s, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: helm-kube-system-%[1]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: helm-%[1]s, namespace: kube-system}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: helm-install-%[1]s, namespace: kube-system, labels: {helmcharts.helm.cattle.io/chart: %[1]s}}
spec:
  backoffLimit: 1000
  template:
    metadata: {labels: {helmcharts.helm.cattle.io/chart: %[1]s}}
    spec:
      restartPolicy: OnFailure
      serviceAccountName: helm-%[1]s
      containers:
      - name: helm
        image: %[2]s
        command: [%[4]s, %[1]s, kube-system, %[3]q]
        env:
        - {name: CHART, value: %[3]q}
        - {name: NAME, value: %[1]s}
        - {name: TARGET_NAMESPACE, value: kube-system}
`

// helmController keeps a job for each HelmChart of kube-system.
type helmController struct {
	api     *clientset.Clientset
	node    string
	elected bool // only one of several servers runs it
	image   string
}

func (h helmController) run(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		if err := h.round(ctx); err != nil && ctx.Err() == nil {
			logrus.Infof("Helm controller tries again: %v", err)
		}
	}
}

func (h helmController) round(ctx context.Context) error {
	if h.elected { // it goes with the controller-manager's leader, and so needs no election of its own
		lease, err := h.api.CoordinationV1().Leases("kube-system").Get(ctx, "kube-controller-manager", metav1.GetOptions{})
		if err != nil || lease.Spec.HolderIdentity == nil || !strings.HasPrefix(*lease.Spec.HolderIdentity, h.node+"_") {
			return err
		}
	}
	raw, err := h.api.Discovery().RESTClient().Get().AbsPath("/apis/helm.cattle.io/v1/namespaces/kube-system/helmcharts").DoRaw(ctx)
	if err != nil {
		return err
	}
	var charts struct {
		Items []struct {
			Metadata struct{ Name string }
			Spec     struct{ Chart string }
		}
	}
	if err := json.Unmarshal(raw, &charts); err != nil {
		return err
	}
	for _, chart := range charts.Items {
		if err := h.keepJob(ctx, chart.Metadata.Name, chart.Spec.Chart); err != nil {
			return err
		}
	}
	return nil
}

// keepJob replaces a job of another chart or image.
func (h helmController) keepJob(ctx context.Context, name, chart string) error {
	jobs := h.api.BatchV1().Jobs("kube-system")
	job, err := jobs.Get(ctx, "helm-install-"+name, metav1.GetOptions{})
	if err == nil {
		if c := job.Spec.Template.Spec.Containers[0]; c.Image == h.image && len(c.Env) > 0 && c.Env[0].Value == chart {
			return nil
		}
		withPods := metav1.DeletePropagationBackground
		err = jobs.Delete(ctx, job.Name, metav1.DeleteOptions{PropagationPolicy: &withPods})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	return components.Apply(ctx, h.api, "helm-controller", fmt.Sprintf(helmJob, name, h.image, chart, components.HelmCommand))
}

package server

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"belay.test/dist/components"
	"belay.test/dist/face/addons"
)

// helmJob takes the chart's name, the job's image, the chart's address, the command and its task.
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
        command: [%[4]s, %[5]q]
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
	// skips has the charts whose next job will apply nothing.
	skips map[string]bool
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
	charts, err := h.tasks(ctx, "helmcharts")
	if err != nil {
		return err
	}
	configs, err := h.tasks(ctx, "helmchartconfigs")
	if err != nil {
		return err
	}
	for name, task := range charts {
		task.Values = addons.Merge(task.Values, configs[name].Values)
		if err := h.keepJob(ctx, task); err != nil {
			return err
		}
	}
	return nil
}

// tasks reads HelmCharts or HelmChartConfigs.
func (h helmController) tasks(ctx context.Context, resource string) (map[string]components.HelmTask, error) {
	raw, err := h.api.Discovery().RESTClient().Get().AbsPath("/apis/helm.cattle.io/v1/namespaces/kube-system", resource).DoRaw(ctx)
	if err != nil {
		return nil, err
	}
	var list struct {
		Items []struct {
			Metadata struct{ Name string }
			Spec     struct{ Chart, ValuesContent string }
		}
	}
	if err := json.Unmarshal(raw, &list); err != nil {
		return nil, err
	}
	tasks := map[string]components.HelmTask{}
	for _, item := range list.Items {
		task := components.HelmTask{Name: item.Metadata.Name, Chart: item.Spec.Chart}
		if err := yaml.Unmarshal([]byte(item.Spec.ValuesContent), &task.Values); err != nil {
			return nil, fmt.Errorf("%s %s: %w", resource, task.Name, err)
		}
		tasks[task.Name] = task
	}
	return tasks, nil
}

// keepJob makes a job that is missing, and replaces one of another chart, image or values.
//
// On K3s the job for Traefik's new chart loses a race with one for the old chart, and then applies nothing. Here it always
// loses, so that no test passes by luck. As there, only deleting the job or changing the values mends that.
func (h helmController) keepJob(ctx context.Context, task components.HelmTask) error {
	jobs := h.api.BatchV1().Jobs("kube-system")
	job, err := jobs.Get(ctx, "helm-install-"+task.Name, metav1.GetOptions{})
	if err == nil {
		var old components.HelmTask
		c := job.Spec.Template.Spec.Containers[0]
		if len(c.Command) == 2 {
			_ = json.Unmarshal([]byte(c.Command[1]), &old) // a job without a task is replaced
		}
		isSame := old.Chart == task.Chart && reflect.DeepEqual(old.Values, task.Values)
		if isSame && c.Image == h.image {
			delete(h.skips, task.Name)
			return nil
		}
		h.skips[task.Name] = task.Name == "traefik" && (old.Chart != task.Chart || isSame && old.Skips)
		withPods := metav1.DeletePropagationBackground
		err = jobs.Delete(ctx, job.Name, metav1.DeleteOptions{PropagationPolicy: &withPods})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	task.Skips = h.skips[task.Name]
	argument, err := json.Marshal(task)
	if err != nil {
		return err
	}
	return components.Apply(ctx, h.api, "helm-controller@"+h.node, fmt.Sprintf(helmJob, task.Name, h.image, task.Chart, components.HelmCommand, argument))
}

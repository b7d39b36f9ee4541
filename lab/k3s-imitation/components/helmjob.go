package components

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"belay.test/dist/face/addons"
)

// HelmCommand is the command of a container that installs a chart. Its one argument is a HelmTask in JSON.
const HelmCommand = "helm-install"

// HelmTask is what a job is to install in kube-system.
type HelmTask struct {
	Name, Chart string
	Values      addons.Values
	// Skips makes the job complete without applying the chart.
	Skips bool
}

func isHelm(command []string) bool { return len(command) == 2 && command[0] == HelmCommand }

// tokenIn is the file of a container's service account token, on the node.
func tokenIn(config *runtimeapi.ContainerConfig) string {
	for _, mount := range config.GetMounts() {
		if mount.GetContainerPath() == "/var/run/secrets/kubernetes.io/serviceaccount" {
			return filepath.Join(mount.GetHostPath(), "token")
		}
	}
	return ""
}

// installChart does what klipper-helm does, with the rights of its pod. It returns the line for the log.
func installChart(kubelet *rest.Config, tokenFile, argument string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	var task HelmTask
	if err := json.Unmarshal([]byte(argument), &task); err != nil {
		return "", err
	}
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return "", err
	}
	config := rest.AnonymousClientConfig(kubelet)
	config.BearerToken, config.Timeout = string(token), 10*time.Second
	api, err := clientset.NewForConfig(config)
	if err != nil {
		return "", err
	}
	chart, err := fetchChart(ctx, api, config, task.Chart)
	if err != nil {
		return "", err
	}
	if needs := chart.Metadata.Needs; needs != "" {
		there, err := isDeployed(ctx, api.CoreV1().Secrets(metav1.NamespaceSystem), needs, chart.Metadata.Version)
		if !there {
			return "", cmp.Or(err, fmt.Errorf("UPGRADE FAILED: the definitions of %s are not there yet", needs))
		}
	}
	if task.Skips || chart.Metadata.Fault == addons.NeverApplied {
		return "another job has written a revision meanwhile, so this one does nothing", nil
	}
	return "Helm has run", task.apply(ctx, api, chart)
}

func (t HelmTask) apply(ctx context.Context, api *clientset.Clientset, chart addons.Chart) error {
	secrets := api.CoreV1().Secrets(metav1.NamespaceSystem)
	record := helmRecord{Name: t.Name, Namespace: metav1.NamespaceSystem, Chart: chart, Config: t.Values}
	switch chart.Metadata.Fault {
	case addons.JobFails:
		return errors.New("UPGRADE FAILED: this chart refuses its own image")
	case addons.RecordFails:
		record.Info = helmResult{"failed", "the API refused an object of this chart"}
		return record.add(ctx, secrets)
	case addons.SlowDefinitions:
		if err := untilFailedOften(ctx, api, strings.TrimSuffix(t.Name, "-crd")); err != nil {
			return err
		}
	}
	manifests, err := chart.Render(t.Values)
	if err != nil {
		return err
	}
	for _, manifest := range manifests {
		if err := Apply(ctx, api, "helm", manifest); err != nil {
			return err
		}
	}
	record.Info = helmResult{"deployed", "the chart is applied"}
	return record.add(ctx, secrets)
}

// untilFailedOften waits for failures and not for a time, so that a slow machine sees as many of them as a fast one.
func untilFailedOften(ctx context.Context, api *clientset.Clientset, chart string) error {
	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		pods, err := api.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "helmcharts.helm.cattle.io/chart=" + chart})
		return err == nil && slices.ContainsFunc(pods.Items, func(pod corev1.Pod) bool {
			return len(pod.Status.ContainerStatuses) > 0 && pod.Status.ContainerStatuses[0].RestartCount >= 4
		}), err
	})
}

// fetchChart wants the chart from every server. A real job asks one by chance,
// and a test must not pass by luck.
func fetchChart(ctx context.Context, api *clientset.Clientset, config *rest.Config, url string) (chart addons.Chart, err error) {
	servers, err := api.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: "node-role.kubernetes.io/control-plane"})
	if err != nil {
		return chart, err
	}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return chart, err
	}
	var raw []byte
	for _, server := range servers.Items {
		at := strings.Replace(url, "%{KUBERNETES_API}%", net.JoinHostPort(server.Annotations["k3s.io/internal-ip"], "6443"), 1)
		if raw, err = get(ctx, client, at); err != nil {
			return chart, fmt.Errorf("failed to fetch %s : %w", at, err)
		}
	}
	return addons.Unpack(raw)
}

func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(response.Body)
}

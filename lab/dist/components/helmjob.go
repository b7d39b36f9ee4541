package components

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"belay.test/dist/face/addons"
)

// HelmCommand is the command of a container that installs a chart: HelmCommand NAME NAMESPACE CHART.
const HelmCommand = "helm-install"

// tokenIn is the file of a container's service account token, on the node.
func tokenIn(config *runtimeapi.ContainerConfig) string {
	for _, mount := range config.GetMounts() {
		if mount.GetContainerPath() == "/var/run/secrets/kubernetes.io/serviceaccount" {
			return filepath.Join(mount.GetHostPath(), "token")
		}
	}
	return ""
}

// installChart does what klipper-helm does, with the rights of its pod.
func installChart(ctx context.Context, kubelet *rest.Config, tokenFile, name, namespace, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return err
	}
	config := rest.AnonymousClientConfig(kubelet)
	config.BearerToken = string(token)
	api, err := clientset.NewForConfig(config)
	if err != nil {
		return err
	}
	chart, err := fetchChart(ctx, api, config, url)
	if err != nil {
		return err
	}
	switch chart.Fault {
	case addons.JobFails:
		return errors.New("UPGRADE FAILED: values don't meet the specifications of the schema")
	case addons.RecordFails:
		return record(ctx, api, name, namespace, "failed")
	}
	if err := Apply(ctx, api, "helm", chart.Manifest); err != nil {
		return err
	}
	return record(ctx, api, name, namespace, "deployed")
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
	return chart, json.Unmarshal(raw, &chart)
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

// record adds a revision to Helm's record. Only one that is deployed supersedes the one before.
func record(ctx context.Context, api *clientset.Clientset, name, namespace, status string) error {
	secrets := api.CoreV1().Secrets(namespace)
	earlier, err := secrets.List(ctx, metav1.ListOptions{LabelSelector: "owner=helm,name=" + name})
	if err != nil {
		return err
	}
	version := strconv.Itoa(len(earlier.Items) + 1)
	_, err = secrets.Create(ctx, &corev1.Secret{
		Type: "helm.sh/release.v1",
		ObjectMeta: metav1.ObjectMeta{
			Name:   "sh.helm.release.v1." + name + ".v" + version,
			Labels: map[string]string{"owner": "helm", "name": name, "version": version, "status": status},
		},
	}, metav1.CreateOptions{})
	for _, secret := range earlier.Items {
		if err == nil && status == "deployed" && secret.Labels["status"] == "deployed" {
			secret.Labels["status"] = "superseded"
			_, err = secrets.Update(ctx, &secret, metav1.UpdateOptions{})
		}
	}
	return err
}

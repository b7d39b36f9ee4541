package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/sirupsen/logrus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"belay.test/dist/face/identity"
	"belay.test/dist/face/options"
)

// startLimit is how long K3s waits for the API server at most (pkg/agent/run.go in K3s' source).
const startLimit = 15 * time.Minute

// Dial makes a client of a kubeconfig.
func Dial(kubeconfig string) (*clientset.Clientset, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	config.UserAgent = "k3s-supervisor"
	return clientset.NewForConfig(config)
}

// WaitForAPI polls /readyz?verbose, as K3s does, only more often: its 2 s would
// be most of what a bench measures.
func WaitForAPI(ctx context.Context, kubeconfig string) error {
	client, err := Dial(kubeconfig)
	if err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for last := ""; ; {
		try, done := context.WithTimeout(limit, 5*time.Second)
		_, err := client.Discovery().RESTClient().Get().AbsPath("/readyz").Param("verbose", "").DoRaw(try)
		done()
		if err == nil {
			return nil
		}
		if text := err.Error(); text != last {
			logrus.Infof("Polling for API server readiness: GET /readyz failed: %v", err)
			last = text
		}
		select {
		case <-limit.Done():
			if cause := context.Cause(ctx); cause != nil {
				return cause
			}
			return fmt.Errorf("failed to wait for API server to become ready: %w", err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// Describe puts K3s' annotations, and labels, on the Node as soon as a kubelet
// has registered it.
func Describe(ctx context.Context, api *clientset.Clientset, l identity.Layout, v options.Values, labels, more map[string]string) error {
	annotations, err := v.Annotations()
	if err != nil {
		return err
	}
	annotations["k3s.io/hostname"] = l.NodeName
	annotations["k3s.io/internal-ip"] = l.NodeIP
	maps.Copy(annotations, more)
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations, "labels": labels}})
	if err != nil {
		return err
	}
	for {
		_, err := api.CoreV1().Nodes().Patch(ctx, l.NodeName, types.MergePatchType, patch, metav1.PatchOptions{})
		if err == nil {
			return nil
		}
		if !apierrors.IsNotFound(err) {
			logrus.Warnf("node %s: %v", l.NodeName, err)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(300 * time.Millisecond):
		}
	}
}

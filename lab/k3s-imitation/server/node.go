package server

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clientset "k8s.io/client-go/kubernetes"

	"belay.test/dist/agent"
	"belay.test/dist/face/front"
	"belay.test/dist/face/identity"
)

// node is what the server does for the Node object of its own agent.
type node struct {
	*settings
	etcd *member // nil with kine
	api  *clientset.Clientset
}

func newNode(s *settings, etcd *member) (*node, error) {
	api, err := agent.Dial(s.Cred("supervisor.kubeconfig"))
	return &node{s, etcd, api}, err
}

// afterReset forgets the node's password, which the restored datastore may
// know another one of, and with it that there was a reset.
func (n *node) afterReset(ctx context.Context) error {
	if n.etcd == nil {
		return nil
	}
	if _, err := os.Stat(n.etcd.resetFlag()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := (passwords{n.api}).forget(ctx, n.NodeName); err != nil {
		return err
	}
	return os.Remove(n.etcd.resetFlag())
}

// admit compares /etc/rancher/node/password with the Secret that remembers it.
// A node whose password was lost is refused for ever, while the API stays up.
func (n *node) admit(ctx context.Context) error {
	password, err := identity.NodePassword(identity.PasswordFile)
	if err != nil {
		return err
	}
	for {
		err := passwords{n.api}.admit(ctx, n.NodeName, password)
		if err == nil {
			return nil
		}
		if errors.Is(err, front.ErrRejected) {
			err = identity.Rejected()
		}
		logrus.Errorf("%v", err)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(2 * time.Second):
		}
	}
}

// describe is what K3s says of a server's Node.
func (n *node) describe(ctx context.Context) {
	labels := map[string]string{
		"node-role.kubernetes.io/control-plane": "true",
		"node.kubernetes.io/instance-type":      "k3s",
		"beta.kubernetes.io/instance-type":      "k3s",
	}
	if n.values.Bool("disable-apiserver") {
		delete(labels, "node-role.kubernetes.io/control-plane")
	}
	annotations := map[string]string{}
	if n.etcd != nil {
		annotations["etcd.k3s.cattle.io/node-name"] = n.etcd.name
		annotations["etcd.k3s.cattle.io/node-address"] = n.NodeIP
		annotations["etcd.k3s.cattle.io/local-snapshots-timestamp"] = time.Now().UTC().Format(time.RFC3339)
		labels["node-role.kubernetes.io/etcd"] = "true"
	}
	err := agent.Describe(ctx, n.api, n.Layout, n.values, labels, annotations)
	for err == nil && n.etcd != nil {
		voter := n.voter(ctx)
		if voter == nil {
			return
		}
		logrus.Warnf("node %s: %v", n.NodeName, voter)
		select {
		case <-ctx.Done():
			return
		case <-time.After(300 * time.Millisecond):
		}
	}
	if err != nil && ctx.Err() == nil {
		logrus.Errorf("node %s: %v", n.NodeName, err)
	}
}

// voter is the condition EtcdIsVoter.
func (n *node) voter(ctx context.Context) error {
	now := metav1.Now()
	patch, err := json.Marshal(map[string]any{"status": map[string]any{"conditions": []corev1.NodeCondition{{
		Type: "EtcdIsVoter", Status: corev1.ConditionTrue, Reason: "MemberNotLearner",
		Message: "Node is a voting member of the etcd cluster", LastHeartbeatTime: now, LastTransitionTime: now,
	}}}})
	if err != nil {
		return err
	}
	_, err = n.api.CoreV1().Nodes().Patch(ctx, n.NodeName, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

package server

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net"
	"strconv"
	"strings"

	"golang.org/x/crypto/scrypt"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"belay.test/dist/agent"
	"belay.test/dist/face/front"
)

// core is what agents find on this server once the API answers.
func (v *server) core() (front.Core, error) {
	api, err := agent.Dial(v.Cred("supervisor.kubeconfig"))
	return front.Core{
		Admit:   passwords{api}.admit,
		Servers: func(ctx context.Context) ([]string, error) { return v.servers(ctx, api) },
	}, err
}

// servers are those whose API server has a lease, which the Service `kubernetes` lists.
func (v *server) servers(ctx context.Context, api *clientset.Clientset) ([]string, error) {
	slice, err := api.DiscoveryV1().EndpointSlices(metav1.NamespaceDefault).Get(ctx, "kubernetes", metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	all := []string{}
	for _, endpoint := range slice.Endpoints {
		for _, address := range endpoint.Addresses {
			all = append(all, net.JoinHostPort(address, strconv.Itoa(v.Port)))
		}
	}
	return all, nil
}

// passwords are the Secrets that remember what each node proves itself with.
type passwords struct{ api *clientset.Clientset }

func (p passwords) name(node string) string { return strings.ToLower(node) + ".node-password.k3s" }

// admit compares a node's password with the one that is known, or remembers it.
func (p passwords) admit(ctx context.Context, node, password string) error {
	secrets := p.api.CoreV1().Secrets(metav1.NamespaceSystem)
	known, err := secrets.Get(ctx, p.name(node), metav1.GetOptions{})
	if err == nil {
		if !matches(string(known.Data["hash"]), password) {
			return fmt.Errorf("%w for node %s: hash does not match", front.ErrRejected, node)
		}
		return nil
	}
	if !apierrors.IsNotFound(err) {
		return err
	}
	salt := make([]byte, 8)
	if _, err := rand.Read(salt); err != nil {
		return err
	}
	hash, err := hashPassword(password, salt)
	if err != nil {
		return err
	}
	immutable := true
	_, err = secrets.Create(ctx, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: p.name(node), Namespace: metav1.NamespaceSystem},
		Type:       "k3s.cattle.io/node-password", Immutable: &immutable,
		Data: map[string][]byte{"hash": []byte(hash)},
	}, metav1.CreateOptions{})
	return err
}

// forget lets a node come back with another password.
func (p passwords) forget(ctx context.Context, node string) error {
	err := p.api.CoreV1().Secrets(metav1.NamespaceSystem).Delete(ctx, p.name(node), metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("failed to delete old node password secret: %w", err)
	}
	return nil
}

// hashPassword is K3s' form: $1:salt:logN:r:p:scrypt. K3s has 15 for logN, and a lab has no secret that is worth this time.
func hashPassword(password string, salt []byte) (string, error) {
	key, err := scrypt.Key([]byte(password), salt, 1<<4, 8, 1, 64)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("$1:%s:4:8:1:%s", hex.EncodeToString(salt), base64.RawStdEncoding.EncodeToString(key)), nil
}

func matches(hash, password string) bool {
	fields := strings.Split(hash, ":")
	if len(fields) != 6 {
		return false
	}
	salt, err := hex.DecodeString(fields[1])
	if err != nil {
		return false
	}
	again, err := hashPassword(password, salt)
	return err == nil && subtle.ConstantTimeCompare([]byte(again), []byte(hash)) == 1
}

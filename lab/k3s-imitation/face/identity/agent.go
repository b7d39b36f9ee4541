package identity

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// agentLeaves are the certificates that every node needs, by the names of their
// files. A server makes its own; an agent asks a server for them.
func agentLeaves(node string, addresses ...string) map[string]issue {
	var none, kubelet altNames
	kubelet.add(node, "localhost", "127.0.0.1", "::1")
	kubelet.add(addresses...)
	client := func(cn, org string) issue {
		return issue{"client-ca", leaf{subject: subject(cn, org), usages: forClient, names: none}}
	}
	return map[string]issue{
		"client-k3s-controller": client("system:k3s-controller", ""),
		"client-kube-proxy":     client("system:kube-proxy", ""),
		"client-kubelet":        client("system:node:"+node, "system:nodes"),
		"serving-kubelet":       {"server-ca", leaf{subject: subject(node, ""), usages: forServer, names: kubelet}},
	}
}

// ErrNoSuchFile is what Sign says to a name that no agent needs.
var ErrNoSuchFile = errors.New("no agent needs such a certificate")

// Sign issues one of an agent's certificates. Of the request only the key
// counts: who the node is has been found out in another way.
func (l Layout) Sign(name, node string, addresses []string, request []byte) ([]byte, error) {
	item, ok := agentLeaves(node, addresses...)[name]
	if !ok {
		return nil, ErrNoSuchFile
	}
	asked, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	ca, err := ensureAuthority(l.TLS(item.authority+".crt"), l.TLS(item.authority+".key"), "k3s-"+item.authority, now)
	if err != nil {
		return nil, err
	}
	return ca.issue(item.leaf, asked.PublicKey, now)
}

// Request is what an agent asks with for its own key, which it makes if there is none.
func Request(keyPath string) ([]byte, error) {
	key, err := ensureKey(keyPath)
	if err != nil {
		return nil, err
	}
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
}

// PasswordFile is what a node proves itself with, beside the token.
const PasswordFile = "/etc/rancher/node/password"

// NodePassword reads the node's password, or makes one.
func NodePassword(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if err == nil {
		return strings.TrimSpace(string(raw)), nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	fresh, err := RandomHex(16)
	if err != nil {
		return "", err
	}
	return fresh, WriteFile(path, []byte(fresh+"\n"), 0o600)
}

// Rejected is K3s' word to a node whose password is not the one that the
// cluster knows for its name.
func Rejected() error {
	return fmt.Errorf("Node password rejected, duplicate hostname or contents of '%s' may not match server node-passwd entry, "+
		"try enabling a unique node name with the --with-node-id flag", PasswordFile)
}

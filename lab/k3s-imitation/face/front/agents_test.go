package front

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"belay.test/dist/face/balancer"
	"belay.test/dist/face/identity"
	"belay.test/dist/face/supervisor"
)

// serve is a server's listener without an API server behind it.
func serve(t *testing.T) (*Front, string, string) {
	t.Helper()
	l := identity.Layout{DataDir: t.TempDir(), NodeName: "n1", NodeIP: "127.0.0.1", Kubeconfig: filepath.Join(t.TempDir(), "k3s.yaml")}
	if err := os.MkdirAll(l.Agent(), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := l.Issue(time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := l.WriteToken("secret"); err != nil {
		t.Fatal(err)
	}
	token, err := os.ReadFile(l.Server("node-token"))
	if err != nil {
		t.Fatal(err)
	}
	f, err := New(l, "secret", 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := f.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go f.Serve(listener)
	t.Cleanup(func() { f.Stop(0) })
	return f, "https://" + listener.Addr().String(), strings.TrimSpace(string(token))
}

func headers(node, password string) map[string]string {
	return map[string]string{"k3s-Node-Name": node, "k3s-Node-Password": password, "k3s-Node-IP": "10.0.0.2"}
}

func TestAnAgentGetsCertificatesForItsOwnKey(t *testing.T) {
	f, at, token := serve(t)
	server, err := url.Parse(at)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	balanced, err := balancer.Start(dir, server, "0")
	if err != nil {
		t.Fatal(err)
	}
	client, err := supervisor.Dial(t.Context(), balanced.URL(), supervisor.Node, token)
	if err != nil {
		t.Fatal(err)
	}
	request, err := identity.Request(filepath.Join(dir, "kubelet.key"))
	if err != nil {
		t.Fatal(err)
	}
	ask := func(file string, header map[string]string) (*x509.Certificate, error) {
		raw, err := client.Post(t.Context(), "/v1-k3s/"+file, request, header)
		if err != nil {
			return nil, err
		}
		block, _ := pem.Decode(raw)
		return x509.ParseCertificate(block.Bytes)
	}
	if _, err := ask("client-kubelet.crt", headers("a1", "own")); err == nil || !strings.Contains(err.Error(), "runtime core not ready") {
		t.Errorf("before the API answers: %v", err)
	}
	f.SetReady(Core{Admit: func(_ context.Context, node, password string) error {
		if node != "a1" || password != "own" {
			return fmt.Errorf("%w for node %s", ErrRejected, node)
		}
		return nil
	}})
	cert, err := ask("client-kubelet.crt", headers("A1", "own"))
	if err != nil {
		t.Fatal(err)
	}
	if s := cert.Subject; s.CommonName != "system:node:a1" || len(s.Organization) != 1 || s.Organization[0] != "system:nodes" {
		t.Errorf("client-kubelet is for %s", s)
	}
	if cert, err = ask("serving-kubelet.crt", headers("a1", "own")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a1", "localhost", "10.0.0.2", "127.0.0.1"} {
		if err := cert.VerifyHostname(name); err != nil {
			t.Errorf("serving-kubelet: %v", err)
		}
	}
	if _, err := ask("client-kubelet.crt", headers("a1", "another")); !supervisor.Forbidden(err) {
		t.Errorf("with another password: %v", err)
	}
	if _, err := ask("client-admin.crt", headers("a1", "own")); err == nil {
		t.Error("an agent got an administrator's certificate")
	}
	if err := balanced.Update([]string{server.Host}); err != nil {
		t.Fatal(err)
	}
	if raw, err := os.ReadFile(filepath.Join(dir, balancer.File)); err != nil || strings.Count(string(raw), server.Host) != 2 {
		t.Errorf("the list of servers: %s, %v", raw, err)
	}
}

func TestATokenOfAnotherClusterIsRefused(t *testing.T) {
	_, at, token := serve(t)
	_, _, other := serve(t)
	if _, err := supervisor.Dial(t.Context(), at, supervisor.Node, other); err == nil || !strings.Contains(err.Error(), "token CA hash does not match") {
		t.Errorf("a token of another cluster: %v", err)
	}
	client, err := supervisor.Dial(t.Context(), at, supervisor.Node, strings.Replace(token, "secret", "guess", 1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Get(t.Context(), "/v1-k3s/config"); err == nil || !strings.Contains(err.Error(), "not authorized") {
		t.Errorf("a wrong password: %v", err)
	}
}

func TestOnlyAServerGetsTheClustersKeys(t *testing.T) {
	_, at, token := serve(t)
	for user, gets := range map[string]bool{supervisor.Node: false, supervisor.Server: true} {
		client, err := supervisor.Dial(t.Context(), at, user, token)
		if err != nil {
			t.Fatal(err)
		}
		keys, err := client.Get(t.Context(), "/v1-k3s/server-bootstrap")
		if has := err == nil && strings.Contains(string(keys), "ServerCAKey"); has != gets {
			t.Errorf("%s gets the keys: %v, %v", user, has, err)
		}
	}
}

func TestWithoutAServerTheBalancerHangsUp(t *testing.T) {
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	balanced, err := balancer.Start(t.TempDir(), &url.URL{Scheme: "https", Host: gone.Addr().String()}, "0")
	if err != nil {
		t.Fatal(err)
	}
	if err := gone.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := supervisor.Dial(t.Context(), balanced.URL(), supervisor.Node, "secret"); err == nil {
		t.Error("it talked to nobody")
	}
}

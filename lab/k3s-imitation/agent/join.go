package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/sirupsen/logrus"

	"belay.test/dist/face/balancer"
	"belay.test/dist/face/identity"
	"belay.test/dist/face/supervisor"
)

// connect returns when a server answers whose CA is the token's. Until then the
// agent waits, for ever, and systemd hears nothing.
func (s *settings) connect(ctx context.Context, url string) (*supervisor.Client, error) {
	for {
		client, err := supervisor.Dial(ctx, url, supervisor.Node, s.token)
		if err == nil {
			return client, nil
		}
		logrus.Errorf("Failed to validate connection to cluster at %s: %v", s.server, err)
		if err := pause(ctx, 2*time.Second); err != nil {
			return nil, err
		}
	}
}

// configure returns when the server has given all that the agent needs, which it
// does not before its own API server is ready.
func (s *settings) configure(ctx context.Context, client *supervisor.Client, api string) error {
	for {
		err := s.fetch(ctx, client, api)
		if err == nil {
			return nil
		}
		logrus.Infof("Waiting to retrieve agent configuration; server is not ready: %v", err)
		// As K3s: agents that wait for one server do not all come at once.
		if err := pause(ctx, 5*time.Second+rand.N(5*time.Second)); err != nil {
			return err
		}
	}
}

// fetch is one attempt, in K3s' order (pkg/agent/config). All certificates are
// new at each start; the keys stay.
func (s *settings) fetch(ctx context.Context, client *supervisor.Client, api string) error {
	if _, err := client.Get(ctx, "/v1-k3s/config"); err != nil {
		return fmt.Errorf("failed to retrieve configuration from server: %w", err)
	}
	for _, file := range []string{"client-ca.crt", "server-ca.crt"} {
		ca, err := client.Get(ctx, "/v1-k3s/"+file)
		if err != nil {
			return err
		}
		if err := identity.WriteFile(s.Agent(file), ca, 0o600); err != nil {
			return err
		}
	}
	password, err := identity.NodePassword(identity.PasswordFile)
	if err != nil {
		return err
	}
	node := map[string]string{"k3s-Node-Name": s.NodeName, "k3s-Node-Password": password, "k3s-Node-IP": s.NodeIP}
	for _, c := range []struct {
		name   string
		header map[string]string
	}{{"serving-kubelet", node}, {"client-kubelet", node}, {"client-kube-proxy", nil}, {"client-k3s-controller", nil}} {
		file := s.Agent(c.name + ".crt")
		request, err := identity.Request(s.Agent(c.name + ".key"))
		if err != nil {
			return err
		}
		cert, err := client.Post(ctx, "/v1-k3s/"+c.name+".crt", request, c.header)
		if c.header != nil && supervisor.Forbidden(err) {
			err = identity.Rejected()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		if err := identity.WriteFile(file, cert, 0o600); err != nil {
			return err
		}
	}
	return s.WriteAgentKubeconfigs(api)
}

// servers follows the list of the cluster's servers. K3s watches it; here the
// agent asks again, so it knows a new server some seconds later.
func (s *settings) servers(ctx context.Context, client *supervisor.Client, to *balancer.Balancer) {
	for {
		var all []string
		raw, err := client.Get(ctx, "/v1-k3s/apiservers")
		if err == nil {
			err = json.Unmarshal(raw, &all)
		}
		if err == nil && len(all) == 0 {
			err = errors.New("Waiting for supervisor to provide apiserver addresses")
		}
		if err == nil {
			err = to.Update(all)
		}
		if err != nil {
			logrus.Infof("Failed to retrieve list of apiservers from server: %v", err)
		}
		if pause(ctx, 5*time.Second) != nil {
			return
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

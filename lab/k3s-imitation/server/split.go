package server

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"belay.test/dist/agent"
	"belay.test/dist/face/balancer"
)

// etcdOfOthers is the datastore of a server with only the control plane. Like K3s, it does not start unless the server
// that it joins answers.
func (v *server) etcdOfOthers(ctx context.Context) error {
	if err := v.takeIdentity(ctx); err != nil {
		return err
	}
	client, err := v.peer(ctx)
	if err != nil {
		return err
	}
	raw, err := client.Get(ctx, "/db/info")
	if err != nil {
		return err
	}
	var info struct {
		Members []struct{ ClientURLs []string }
	}
	if err := json.Unmarshal(raw, &info); err != nil {
		return err
	}
	var servers []string
	for _, member := range info.Members {
		servers = append(servers, member.ClientURLs...)
	}
	v.storage = v.etcdStorage(strings.Join(servers, ","))
	if err := v.issue(v.password); err != nil {
		return err
	}
	return v.listen()
}

// withoutAPI goes on for a server with only etcd. It is ready at once, and a balancer has the port of the API server.
func (v *server) withoutAPI(ctx context.Context) error {
	if err := ready(); err != nil || v.values.Bool("disable-agent") {
		return err
	}
	// Its own supervisor would answer 503 for as long as a connection lasts, so the balancer's last resort is a closed port.
	balanced, err := balancer.Start(v.Agent("etc"), &url.URL{Host: "127.0.0.1:1"}, strconv.Itoa(v.apiPort))
	if err != nil {
		return err
	}
	go v.followAPIServers(ctx, balanced)
	if err := agent.WaitForAPI(ctx, v.Cred("supervisor.kubeconfig")); err != nil {
		return err
	}
	core, err := v.core()
	if err != nil {
		return err
	}
	v.front.SetReady(core)
	return v.agent(ctx)
}

// followAPIServers reads their leases in etcd. K3s keeps a key of its own there.
func (v *server) followAPIServers(ctx context.Context, balanced *balancer.Balancer) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		leases, _ := v.member.store.Rows(ctx, "/registry/masterleases/") // the next round asks again
		var servers []string
		for _, key := range slices.Sorted(maps.Keys(leases)) {
			servers = append(servers, net.JoinHostPort(path.Base(key), strconv.Itoa(v.Port)))
		}
		if len(servers) > 0 {
			_ = balanced.Update(servers) // only its file can fail
		}
	}
}

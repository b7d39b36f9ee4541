package k3s

import (
	"context"
	"fmt"
	"strings"

	"belay.dev/lab/e2e/node"
)

// Service is the name of K3s' unit on a node: the installer calls it otherwise on an agent.
func Service(n *node.Node) string {
	if n.Server != "" {
		return "k3s-agent"
	}
	return "k3s"
}

// UnitOf is the path of that unit.
func UnitOf(n *node.Node) string { return "/etc/systemd/system/" + Service(n) + ".service" }

// Installed says whether K3s was installed on a node.
func Installed(ctx context.Context, n *node.Node) (bool, error) {
	res, err := n.Exec(ctx, "test", "-e", UnitOf(n))
	return res.Code == 0, err
}

// agentUnit is the server's with another name and command, as in install.sh.
func agentUnit() string {
	return strings.NewReplacer("/k3s.service.env", "/k3s-agent.service.env", "    server \\", "    agent \\").Replace(unit)
}

// joinEnv is what the installer keeps of K3S_URL and K3S_TOKEN.
func joinEnv(ctx context.Context, agent *node.Node) (string, error) {
	server, err := agent.Control()
	if err != nil {
		return "", err
	}
	url, token, err := joinAt(ctx, server, "node-token")
	return fmt.Sprintf("K3S_TOKEN='%s'\nK3S_URL='%s'\n", token, url), err
}

// joinConfig is what config.yaml of a server says that joined another one.
func joinConfig(ctx context.Context, n *node.Node) ([]string, error) {
	first, err := n.Sibling(n.Joined)
	if err != nil {
		return nil, err
	}
	url, token, err := joinAt(ctx, first, "token")
	return []string{"server: " + url, "token: " + token}, err
}

func joinAt(ctx context.Context, server *node.Node, file string) (url, token string, err error) {
	raw, err := server.Get(ctx, DataDir+"/server/"+file)
	return "https://" + server.Address + ":6443", strings.TrimSpace(string(raw)), err
}

package k3s

import (
	"strings"
	"testing"

	"belay.dev/lab/e2e/node"
)

// TestTheAgentsUnit: the installer's two units differ in a name and a command.
func TestTheAgentsUnit(t *testing.T) {
	ours, theirs := strings.Split(agentUnit(), "\n"), strings.Split(unit, "\n")
	var differ []string
	for i, line := range theirs {
		if ours[i] != line {
			differ = append(differ, ours[i])
		}
	}
	want := `EnvironmentFile=-/etc/systemd/system/k3s-agent.service.env|    agent \`
	if got := strings.Join(differ, "|"); got != want || len(ours) != len(theirs) {
		t.Errorf("the agent's own lines: %s", got)
	}
}

// TestAnAgentIsToldNoServersKeys: K3s ends at once over a key that is not an agent's.
func TestAnAgentIsToldNoServersKeys(t *testing.T) {
	agent := &node.Node{Spec: node.Spec{Name: "a1", Address: "10.77.0.12", Server: "n1"}}
	for _, line := range strings.Split(strings.TrimSpace(config(agent, AddOns{}, nil)), "\n") {
		if key, _, _ := strings.Cut(line, ":"); key != "node-ip" && key != "kubelet-arg" {
			t.Errorf("config.yaml of an agent has %s", line)
		}
	}
	if service := Service(agent); service != "k3s-agent" {
		t.Errorf("its unit is %s", service)
	}
}

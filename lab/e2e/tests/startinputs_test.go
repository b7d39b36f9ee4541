package tests

import (
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/labtest"
)

// refusesAnAgentThatCouldNotStart: a running agent has lost what it
// reads only at a start. Belay says what it is, and stops neither node.
func (x *box) refusesAnAgentThatCouldNotStart() {
	t := x.t
	agent := x.agents[0]
	env := k3s.UnitOf(agent) + ".env"
	const password = "/etc/rancher/node/password"
	labtest.Must(t, agent, "cp", "-p", env, password, "/root")
	lives := func() string {
		return x.life() + ", " + labtest.Must(t, agent, "systemctl", "show", "-p", "MainPID", "-p", "InvocationID", k3s.Service(agent))
	}
	before := lives()
	mend := "cp -p /root/k3s-agent.service.env " + env + "; cp -p /root/password " + password
	defer labtest.Must(t, agent, "sh", "-ec", mend)
	for _, c := range []struct{ name, harm, says string }{
		{"token file", "echo K3S_TOKEN_FILE=/root/gone >>" + env, "/root/gone, which"},
		{"password", "rm " + password, "belay-agent-password-gone"},
		{"no server", "sed -i /K3S_URL/d " + env, "no server is set"},
		// Nothing listens on this port of the agent itself.
		{"a silent server", "echo K3S_URL=https://127.0.0.1:9 >>" + env, "no server answers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			labtest.Must(t, agent, "sh", "-ec", mend+"; "+c.harm)
			if r := x.on(t).run(1, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes"); !r.Says(c.says) {
				t.Errorf("the refusal should say %q: %s", c.says, r)
			}
		})
	}
	if now := lives(); now != before {
		t.Errorf("K3s is %s, was %s", now, before)
	}
	x.allRun(labtest.From, labtest.From)
}

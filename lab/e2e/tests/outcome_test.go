package tests

import (
	"testing"

	"belay.dev/lab/e2e/belay"
)

// expectResult demands the end state of each of these nodes.
func expectResult(t *testing.T, r *belay.Report, state string, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		if got := r.Of(node).State(); got != state {
			t.Fatalf("%s ended as %q, wanted %q: %s", node, got, state, r.Verdict)
		}
	}
}

// expectNotReached demands that the plan has this step, and that it never began.
func expectNotReached(t *testing.T, r *belay.Report, step string) {
	t.Helper()
	if got := r.Step(step).State; got != "not-reached" {
		t.Fatalf("%s is %q: %s", step, got, r.Verdict)
	}
}

// systemChange is what `belay reboot` has done to a node.
type systemChange struct{ updated, rebooted bool }

func expectSystemChange(t *testing.T, r *belay.Report, node, state string, want systemChange) {
	t.Helper()
	expectResult(t, r, state, node)
	got := systemChange{updated: r.Step(node+".update").State == "done", rebooted: r.Step(node+".reboot").Proof().BootID != ""}
	if got != want {
		t.Fatalf("%s: %+v, wanted %+v: %s", node, got, want, r.Verdict)
	}
}

package tests

import (
	"fmt"
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

const volumeDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: volumes.longhorn.io}
spec:
  group: longhorn.io
  names: {kind: Volume, plural: volumes}
  scope: Namespaced
  versions: [{name: v1beta2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`

func (x *box) hasVolume(name, robustness string) {
	x.t.Helper()
	x.applies(fmt.Sprintf(`{apiVersion: longhorn.io/v1beta2, kind: Volume, metadata: {name: %s, namespace: default},
  status: {state: attached, robustness: %s}}`, name, robustness))
}

// TestStorageHoldsTheNextNode: a volume degrades in the turn of the first agent.
// Another one was degraded before, and stays so.
func TestStorageHoldsTheNextNode(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{Agents: 2}, local)
	x.meets()
	x.applies(volumeDefinition)
	x.soonLists("volumes")
	x.hasVolume("well", "healthy")
	x.hasVolume("old", "degraded")
	all := x.asks(`{name: volumes, within: 1s, object: {apiVersion: longhorn.io/v1beta2, kind: Volume}, expr: "status.robustness == 'healthy'"}`)
	expectWords(t, x.run(1, append(shortUpgrade, "--checks", all)...).Refusal, "Volume default/old")

	p, err := x.b.Start(t.Context(), "upgrade", "--to", labtest.To, "--soak", "8s", "--yes")
	if err != nil {
		t.Fatal(err)
	}
	run := x.waitFor("", "outcome", "a1.storage", 5*time.Minute)
	x.hasVolume("well", "degraded")
	x.waitFor("", "intent", "a2.storage", 5*time.Minute)
	// The halt shows what the step has waited for.
	if err := p.Interrupt(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := x.waited(p)
	x.check(r, 3, "upgrade", "(halted)")
	expectWords(t, r.Stdout, "a2 was not stopped: not as healthy as before the run: Volume default/well;")

	x.hasVolume("well", "healthy")
	if p, err = x.b.Start(t.Context(), "upgrade", "--to", labtest.Next, "--soak", "8s", "--yes"); err != nil {
		t.Fatal(err)
	}
	x.waitFor(run, "outcome", "a1.storage", 5*time.Minute)
	x.hasVolume("well", "degraded")
	x.waitFor(run, "intent", "a2.storage", 5*time.Minute)
	// A step that did not wait would have ended in the time of a whole check.
	_, _ = x.b.Run(t.Context(), "check") // it refuses because of the open run
	if x.journal().Count("outcome", "a2.storage") > 0 {
		t.Fatalf("a2 has not waited:\n%s", x.story0())
	}
	x.hasVolume("well", "healthy")
	x.check(x.waited(p), 0, "upgrade")
	x.allRun(labtest.Next, labtest.Next)
}

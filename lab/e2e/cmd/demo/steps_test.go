package main

import (
	"strings"
	"testing"
)

func TestOnlyTheEndsOfStepsAndTheSummaryAreShown(t *testing.T) {
	const summary = "\n↩ Upgrade to v2 failed and was rolled back.\n\n  Cause     K3s crashed.\n"
	var shown strings.Builder
	screen := &stepsAndSummary{to: &shown}
	for _, part := range []string{
		"✓ The plan is ready, with 0 warnings.\n\n22:02:14   Upgrade: run 1\n22:02:16 ✓ Stopped",
		" K3s (2.1 s)\n           Start K3s … in progress\n22:02:17 ✗ Start K3s failed\n",
		summary,
	} {
		if _, err := screen.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if want := "✓ Stopped K3s (2.1 s)\n✗ Start K3s failed\n" + summary; shown.String() != want {
		t.Errorf("shown:\n%s", &shown)
	}
}

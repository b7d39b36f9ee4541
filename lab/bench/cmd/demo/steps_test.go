package main

import (
	"strings"
	"testing"
)

func TestOnlyTheEndsOfStepsAreShown(t *testing.T) {
	var shown strings.Builder
	screen := &stepsOnly{to: &shown}
	for _, part := range []string{
		"  steps  fence · stage\n22:02:14   n1.gate … (at most 60 s)\n22:02:16 ✓ n1.ga",
		"te 3.5 s: 10 gates yes\n22:02:17 ✗ n1.soak gate dns: no\n✓ 2 of 2 sites answer\n",
	} {
		if _, err := screen.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if want := "  ✓ n1.gate 3.5 s: 10 gates yes\n  ✗ n1.soak gate dns: no\n"; shown.String() != want {
		t.Errorf("shown:\n%s", &shown)
	}
}

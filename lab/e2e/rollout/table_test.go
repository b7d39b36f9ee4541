package rollout

import (
	"strings"
	"testing"
)

func TestTheTableHasMediansAndTheWorstOfEachWay(t *testing.T) {
	table := Table([]Run{
		{Way: Script, Seconds: 40, Pods: 16, Disturbed: 0, AtOnce: 1}, {Way: Belay, Seconds: 100, Preparation: 10, Pods: 16, Disturbed: 0, AtOnce: 1},
		{Way: Script, Seconds: 42, Pods: 16, Disturbed: 3, AtOnce: 2}, {Way: Belay, Seconds: 94, Preparation: 20, Pods: 16, Disturbed: 0, AtOnce: 1},
	})
	for _, row := range []string{
		"| script: copy, restart, wait until Ready | 41 s (40–42) | 1.00 | 0 s | 3 of 16 | 2 |",
		"| Belay | 82 s (74–90) | 2.00 | 15 s | 0 of 16 | 1 |",
	} {
		if !strings.Contains(table, row) {
			t.Errorf("%s\nlacks: %s", table, row)
		}
	}
}

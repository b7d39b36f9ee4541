package rollout

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/oracle"
)

func TestTheTableHasMediansAndTheWorstOfEachWay(t *testing.T) {
	table := Shape{Servers: 1, Agents: 3}.Table([]Run{
		{Way: Script, Seconds: 40, Pods: 16, Disturbed: 0, AtOnce: 1}, {Way: Controller, Seconds: 60, Pods: 16, Disturbed: 0, AtOnce: 1}, {Way: Belay, Seconds: 100, Preparation: 10, Pods: 16, Disturbed: 0, AtOnce: 1},
		{Way: Script, Seconds: 42, Pods: 16, Disturbed: 3, AtOnce: 2}, {Way: Controller, Seconds: 62, Pods: 16, Disturbed: 1, AtOnce: 1}, {Way: Belay, Seconds: 94, Preparation: 20, Pods: 16, Disturbed: 0, AtOnce: 1},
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

func TestSeveralServersAreComparedByWhatAClientNotices(t *testing.T) {
	run := func(way Way, failed int) Run {
		served := oracle.Served{Reads: 600, Writes: 600 - failed, Failed: failed, Slowest: 1200 * time.Millisecond}
		return Run{Way: way, Seconds: 100, AtOnce: 1, Served: served, Gap: 8 * time.Second}
	}
	table := Shape{Servers: 3}.Table([]Run{run(Restart, 0), run(Controller, 7), run(Belay, 0), run(Belay, 0)})
	for _, row := range []string{
		"| order of the system-upgrade-controller | 100 s (100–100) | 7 of 1200 | 1.2 s | 8 s | 1 |",
		"| Belay | 100 s (100–100) | 0 of 2400 | 1.2 s | 8 s | 1 |",
	} {
		if !strings.Contains(table, row) {
			t.Errorf("%s\nlacks: %s", table, row)
		}
	}
}

package compare

import (
	"strings"
	"testing"
)

func TestTheTableSumsCountsAndNamesEveryEnd(t *testing.T) {
	table := Table([]*Record{{Setting: Setting{Servers: 3, Crashes: true}, Runs: []Run{
		{Method: SystemUpgradeController, Requests: 100, Failed: 7, Late: 2, APIDowntime: 30, Writes: 9, State: "down"},
		{Method: Belay, Seconds: 80, Requests: 200, APIDowntime: 2, Writes: 20, LostWrites: 3, State: "healthy"},
		{Method: SystemUpgradeController, Seconds: 60, Requests: 100, Failed: 1, APIDowntime: 50, Writes: 9, State: "mixed"},
	}}})
	for _, row := range []string{
		"| 3 servers, a release that crashes |",
		"| system-upgrade-controller | 2 | 8 of 200 (2 late) | 40.0 s (30.0–50.0) | 60 s (60–60); 1 did not finish | 0 of 18 | 1 × down; 1 × mixed |",
		"| Belay | 1 | 0 of 200 | 2.0 s (2.0–2.0) | 80 s (80–80) | 3 of 20 | healthy |",
	} {
		if !strings.Contains(table, row) {
			t.Errorf("%s\nlacks: %s", table, row)
		}
	}
}

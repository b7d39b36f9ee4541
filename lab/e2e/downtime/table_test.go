package downtime

import (
	"strings"
	"testing"
)

func TestTheTableSaysWhichSeriesMissTheGoal(t *testing.T) {
	series := func(setting Setting, upgrade float64) *Record {
		round := func(restart float64, mb int) Round {
			steps := map[string]float64{"keep": 0.2, "swap": 0.05, "start": 9}
			return Round{Belay: Run{Downtime: upgrade, Seconds: 40}, Restart: Run{Downtime: restart}, Steps: steps, HelperMB: mb}
		}
		return &Record{Setting: setting, Runs: []Round{round(10, 20), round(10, 31), round(12, 20)}}
	}
	table := Table([]*Record{series(Setting{Datastore: "sqlite", MB: 1000, DiskSpeed: 20}, 11.2), series(Setting{Datastore: "etcd", MB: 10}, 11)})
	want := "| etcd, 10 MB | 3 | 10.0 s (10.0–12.0) | 11.0 s (11.0–11.0) | 1.10 (1.10) | 0.25 s | 40 s | 31 MB |\n" +
		"| SQLite, 1000 MB, disk at 20 MB/s | 3 | 10.0 s (10.0–12.0) | 11.2 s (11.2–11.2) | 1.12 (1.12), **goal missed** | 0.25 s | 40 s | 31 MB |\n"
	if !strings.HasSuffix(table, want) {
		t.Error(table)
	}
}

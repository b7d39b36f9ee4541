package downtime

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"belay.dev/lab/e2e/gap"
)

const (
	// Enough is how many rounds a published series needs.
	Enough = 10
	// goal is the highest ratio of Belay's downtime to that of a restart.
	goal = 1.1
)

// Setting is what all rounds of a series have in common.
type Setting struct {
	gap.Versions
	Datastore string `json:"datastore"`
	MB        int    `json:"mb"`
	// DiskSpeed is in MB a second; 0 is no limit.
	DiskSpeed int `json:"disk-speed,omitempty"`
}

// Name is that of the series' file.
func (s Setting) Name() string {
	name := fmt.Sprintf("gap-%s-%dmb", s.Datastore, s.MB)
	if s.DiskSpeed > 0 {
		name += fmt.Sprintf("-at-%d", s.DiskSpeed)
	}
	return name + ".jsonl"
}

// Run is one upgrade or restart. Times are in seconds.
type Run struct {
	// Downtime is all the time without an answer. Outages says in how many pieces.
	Downtime float64 `json:"downtime"`
	Outages  int     `json:"outages"`
	// Seconds is how long the command took.
	Seconds float64 `json:"seconds"`
	// Quiet is false if the machine was busy at the start.
	Quiet bool `json:"quiet"`

	outages []gap.Outage
}

// Round is an upgrade and the restart after it.
type Round struct {
	Belay    Run                `json:"belay"`
	Restart  Run                `json:"restart"`
	Steps    map[string]float64 `json:"steps"`
	HelperMB int                `json:"helper-mb"`
	// DowntimeByStep adds up the outages of the upgrade by the step in which each began.
	DowntimeByStep map[string]float64 `json:"downtime-by-step,omitempty"`
}

// Record is one series.
type Record = gap.Record[Setting, Round]

// Table has a row for each series.
func Table(records []*Record) string {
	slices.SortFunc(records, func(a, b *Record) int {
		return cmp.Or(a.Setting.DiskSpeed-b.Setting.DiskSpeed, cmp.Compare(b.Setting.Datastore, a.Setting.Datastore), a.Setting.MB-b.Setting.MB)
	})
	var rows strings.Builder
	var versions []string
	for _, r := range records {
		of := func(number func(Round) float64) []float64 { return gap.Each(r.Runs, number) }
		upgrades, restarts := of(func(r Round) float64 { return r.Belay.Downtime }), of(func(r Round) float64 { return r.Restart.Downtime })
		name := fmt.Sprintf("%s, %d MB", strings.Replace(r.Setting.Datastore, "sqlite", "SQLite", 1), r.Setting.MB)
		if r.Setting.DiskSpeed > 0 {
			name += fmt.Sprintf(", disk at %d MB/s", r.Setting.DiskSpeed)
		}
		ratio, verdict := gap.Compare(upgrades, restarts), ""
		if ratio.Median > goal {
			verdict = ", **goal missed**"
		}
		fmt.Fprintf(&rows, "| %s | %d | %s | %s | %.2f (%.2f)%s | %.2f s | %.0f s | %.0f MB |\n", name, len(r.Runs),
			gap.Spread(restarts, 1), gap.Spread(upgrades, 1), ratio.Median, ratio.High, verdict,
			gap.Median(of(func(r Round) float64 { return r.Steps["keep"] + r.Steps["swap"] })),
			gap.Median(of(func(r Round) float64 { return r.Belay.Seconds })), slices.Max(of(func(r Round) float64 { return float64(r.HelperMB) })))
		if v := r.Setting.Versions.String(); !slices.Contains(versions, v) {
			versions = append(versions, v)
		}
	}
	return strings.Join(versions, ". ") + ". Medians, in brackets the least and the most.\n\n" +
		"| datastore | runs of each | plain restart | Belay | ratio (95 % bound) | Belay's work while K3s is down | whole upgrade | helper's peak memory |\n" +
		"|---|---|---|---|---|---|---|---|\n" + rows.String()
}

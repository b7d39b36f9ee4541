package rollout

import (
	"fmt"
	"slices"
	"strings"

	"belay.dev/lab/e2e/gap"
)

// Marks are those in docs/performance.md between which the table is.
func (s Shape) Marks() (begin, end string) {
	if s.Servers > 1 {
		return "<!-- ha: written by ./dev bench ha --publish -->", "<!-- /ha -->"
	}
	return "<!-- cluster: written by ./dev bench cluster --publish -->", "<!-- /cluster -->"
}

var names = map[Way]string{
	Script: "script: copy, restart, wait until Ready", Controller: "order of the system-upgrade-controller", Belay: "Belay",
	Restart: "plain rolling restart",
}

// Table is the Markdown of some runs. It needs one of each way.
func (s Shape) Table(runs []Run) string {
	if s.Servers > 1 {
		return servedTable(s.Ways(), runs)
	}
	of := func(way Way, number func(Run) float64) []float64 { return numbers(runs, way, number) }
	seconds := func(r Run) float64 { return r.Seconds - r.Preparation }
	preparation := func(r Run) float64 { return r.Preparation }
	disturbed := func(r Run) float64 { return float64(r.Disturbed) }
	script := gap.Median(of(Script, seconds))
	var b strings.Builder
	b.WriteString("| | first stop to the end | ratio to the script | preparation | pods disturbed | nodes down at once |\n|---|---|---|---|---|---|\n")
	for _, way := range s.Ways() {
		times := of(way, seconds)
		fmt.Fprintf(&b, "| %s | %.0f s (%.0f–%.0f) | %.2f | %.0f s | %.0f of %d | %.0f |\n", names[way], gap.Median(times),
			slices.Min(times), slices.Max(times), gap.Median(times)/script, gap.Median(of(way, preparation)), slices.Max(of(way, disturbed)), runs[0].Pods,
			slices.Max(of(way, func(r Run) float64 { return float64(r.AtOnce) })))
	}
	return b.String()
}

func numbers(runs []Run, way Way, number func(Run) float64) []float64 {
	var all []float64
	for _, r := range runs {
		if r.Way == way {
			all = append(all, number(r))
		}
	}
	return all
}

// servedTable is about what clients notice, of which an upgrade of several servers has to spare them.
func servedTable(ways []Way, runs []Run) string {
	var b strings.Builder
	b.WriteString("| | total time | failed requests | slowest response | longest downtime of one server | nodes down at once |\n|---|---|---|---|---|---|\n")
	for _, way := range ways {
		of := func(number func(Run) float64) []float64 { return numbers(runs, way, number) }
		times := of(func(r Run) float64 { return r.Seconds })
		failed := of(func(r Run) float64 { return float64(r.Served.Failed + r.Served.Lost) })
		all := of(func(r Run) float64 { return float64(r.Served.Reads + r.Served.Writes + r.Served.Failed) })
		slowest := of(func(r Run) float64 { return r.Served.Slowest.Seconds() })
		gaps := of(func(r Run) float64 { return r.Gap.Seconds() })
		away := of(func(r Run) float64 { return float64(r.AtOnce) })
		fmt.Fprintf(&b, "| %s | %.0f s (%.0f–%.0f) | %.0f of %.0f | %.1f s | %.0f s | %.0f |\n", names[way], gap.Median(times), slices.Min(times),
			slices.Max(times), sum(failed), sum(all), slices.Max(slowest), slices.Max(gaps), slices.Max(away))
	}
	return b.String()
}

func sum(all []float64) (total float64) {
	for _, one := range all {
		total += one
	}
	return total
}

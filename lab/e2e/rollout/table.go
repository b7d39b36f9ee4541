package rollout

import (
	"fmt"
	"slices"
	"strings"

	"belay.dev/lab/e2e/gap"
)

// The marks in docs/performance.md between which the table is.
const (
	TableBegin = "<!-- cluster: written by ./dev bench cluster --publish -->"
	TableEnd   = "<!-- /cluster -->"
)

var names = map[Way]string{Script: "script: copy, restart, wait until Ready", Belay: "Belay"}

// Table is the Markdown of some runs. It needs one of each way.
func Table(runs []Run) string {
	of := func(way Way, number func(Run) float64) []float64 { return numbers(runs, way, number) }
	seconds := func(r Run) float64 { return r.Seconds - r.Preparation }
	preparation := func(r Run) float64 { return r.Preparation }
	disturbed := func(r Run) float64 { return float64(r.Disturbed) }
	script := gap.Median(of(Script, seconds))
	var b strings.Builder
	b.WriteString("| | first stop to the end | ratio to the script | preparation | pods disturbed | nodes down at once |\n|---|---|---|---|---|---|\n")
	for _, way := range Ways {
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

package gap

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"belay.dev/lab/e2e/k3s"
)

// marks in a page between which the table of a setting lies, and the name of
// its files.
func marks(s Setting) (begin, end, name string) {
	name = "gap"
	if s.Real {
		name += "-real"
	}
	if s.Datastore == k3s.Etcd.String() {
		name += "-etcd"
	}
	return "<!-- " + name + ": written by ./dev bench gap --publish -->", "<!-- /" + name + " -->", name
}

func gapOf(r Run) float64   { return r.Gap }
func totalOf(r Run) float64 { return r.Returned }
func readyOf(r Run) float64 { return r.Ready }

// Enough is how many runs of each kind a series needs before its table says
// more than that the bench works.
const Enough = 15

// Table is the Markdown of a record.
func Table(r *Record) string {
	var b strings.Builder
	s := r.Setting
	releases := "the lab's own releases (upstream Kubernetes that behaves like K3s)"
	if s.Real {
		releases = "real K3s"
	}
	fmt.Fprintf(&b, "%s to %s, %s; %d objects of 4 KiB in %s; %s. Medians, in brackets the fastest and the slowest run.\n",
		s.From, s.To, releases, s.Objects, s.Datastore, s.Machine)
	for _, cold := range []bool{false, true} {
		counts := []int{len(r.Of(cold, Restart, gapOf)), len(r.Of(cold, Naive, gapOf)), len(r.Of(cold, Belay, gapOf))}
		if slices.Min(counts) == 0 {
			continue
		}
		title := "Page cache warm"
		if cold {
			title = "Page cache dropped before every run"
		}
		fmt.Fprintf(&b, "\n**%s** (%d restarts, %d naive swaps, %d upgrades by Belay)\n\n", title, counts[0], counts[1], counts[2])
		b.WriteString("| | API downtime | DNS downtime | until the command returned | until the node was Ready |\n|---|---|---|---|---|\n")
		names := map[Kind]string{Restart: "plain restart", Naive: "naive swap", Belay: "Belay, without its soak"}
		for _, kind := range Kinds {
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", names[kind],
				spread(r.Of(cold, kind, gapOf)), dnsAway(r, cold, kind), spread(r.Of(cold, kind, totalOf)), spread(r.Of(cold, kind, readyOf)))
		}
		b.WriteString("\nBelay's steps during the downtime, median: " + steps(r, cold, "stop", "keep", "swap", "start") + ". Before it: " +
			steps(r, cold, "plan", "stage", "backup", "prove-backup", "baseline") + ". After it: " + steps(r, cold, "gate", "commit") + ".\n")
		b.WriteString("\n| ratio of medians | | 95 % bound | goal | |\n|---|---|---|---|---|\n")
		for _, c := range comparisons {
			ratio := Compare(r.Of(cold, Belay, c.number), r.Of(cold, c.against, c.other))
			fmt.Fprintf(&b, "| %s | %.3f | %.3f | %s | %s |\n", c.name, ratio.Median, ratio.High, c.goal, c.verdict(ratio))
		}
		if slices.Min(counts) < Enough {
			fmt.Fprintf(&b, "\nFewer than %d runs of each method: too few to be conclusive.\n", Enough)
		}
		if busy := len(r.Of(cold, Restart, gapOf)) + len(r.Of(cold, Naive, gapOf)) + len(r.Of(cold, Belay, gapOf)) - quietOnes(r, cold); busy > 0 {
			fmt.Fprintf(&b, "\n%d of these runs started on a busy machine.\n", busy)
		}
	}
	b.WriteString("\n" + workloads(r) + "\n")
	return b.String()
}

// workloads says what became of the questions to a pod, whatever the series.
func workloads(r *Record) string {
	type count struct{ runs, asked, lost, worst int }
	counts := map[Kind]*count{Restart: {}, Naive: {}, Belay: {}}
	measured := false
	for _, x := range r.Runs {
		if c := counts[x.Kind]; c != nil && x.Workload != nil {
			c.runs, c.asked, c.lost, c.worst = c.runs+1, c.asked+x.Workload.Asked, c.lost+x.Workload.Lost, max(c.worst, x.Workload.Lost)
			measured = true
		}
	}
	if !measured {
		return "Lost requests to workloads were not measured: the lab's pods have no containers."
	}
	var parts []string
	for _, kind := range Kinds {
		c := counts[kind]
		parts = append(parts, fmt.Sprintf("%s %d of %d (%d runs, at most %d in one)", kind, c.lost, c.asked, c.runs, c.worst))
	}
	return "Failed requests to a pod, at 20 per second from before the change until the API is healthy again: " +
		strings.Join(parts, ", ") + "."
}

// comparison is one ratio of medians: Belay's number over that of another kind.
type comparison struct {
	name          string
	number, other func(Run) float64
	against       Kind
	// goal in words, and whether a ratio meets it. Both are empty for a ratio
	// that is only measured.
	goal string
	met  func(Ratio) bool
}

// The total has no goal: Belay spends its extra seconds on gates and proofs,
// while the API is there.
var comparisons = []comparison{
	{"downtime, Belay / restart", gapOf, gapOf, Restart, "≤ 1.10", func(r Ratio) bool { return r.High <= 1.10 }},
	{"downtime, Belay / naive", gapOf, gapOf, Naive, "< 1", func(r Ratio) bool { return r.High < 1 }},
	{"total, Belay / naive until Ready", totalOf, readyOf, Naive, "", nil},
}

func (c comparison) verdict(r Ratio) string {
	switch {
	case c.met == nil:
		return ""
	case c.met(r):
		return "met"
	default:
		return "not met"
	}
}

func quietOnes(r *Record, cold bool) int {
	n := 0
	for _, x := range r.Runs {
		if x.Cold == cold && x.Quiet {
			n++
		}
	}
	return n
}

func steps(r *Record, cold bool, kinds ...string) string {
	var parts []string
	for _, kind := range kinds {
		parts = append(parts, fmt.Sprintf("%s %.2f s", kind, Median(r.Of(cold, Belay, func(x Run) float64 { return x.Steps[kind] }))))
	}
	return strings.Join(parts, ", ")
}

func spread(of []float64) string {
	return fmt.Sprintf("%.2f s (%.2f–%.2f)", Median(of), slices.Min(of), slices.Max(of))
}

// Publish writes the record as JSON and CSV into benchmark-results/ of the clone, the plot
// beside the page, and the table into the page.
func Publish(r *Record, root string) ([]string, error) {
	raw := filepath.Join(root, "benchmark-results")
	if err := os.MkdirAll(raw, 0o755); err != nil {
		return nil, err
	}
	page := filepath.Join(root, "docs", "performance.md")
	begin, end, name := marks(r.Setting)
	if err := PutTable(page, begin, end, Table(r)+"\n![Every run of the series]("+name+".svg)\n"); err != nil {
		return nil, err
	}
	whole, err := json.MarshalIndent(map[string]any{"setting": r.Setting, "runs": r.Runs}, "", " ")
	if err != nil {
		return nil, err
	}
	files := []struct{ path, text string }{
		{filepath.Join(raw, name+".json"), string(whole) + "\n"},
		{filepath.Join(raw, name+".csv"), comma(r)},
		{filepath.Join(root, "docs", name+".svg"), Plot(r)},
	}
	written := []string{page}
	for _, f := range files {
		if err := os.WriteFile(f.path, []byte(f.text), 0o644); err != nil {
			return written, err
		}
		written = append(written, f.path)
	}
	return written, nil
}

// PutTable replaces what a page has between two marks.
func PutTable(page, begin, end, table string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, ok1 := strings.Cut(string(text), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok1 || !ok2 {
		return fmt.Errorf("%s has no place for the table: %s … %s", page, begin, end)
	}
	return os.WriteFile(page, []byte(before+begin+"\n"+table+end+after), 0o644)
}

func comma(r *Record) string {
	var b strings.Builder
	w := csv.NewWriter(&b)
	number := func(v float64) string { return strconv.FormatFloat(v, 'f', 3, 64) }
	// A strings.Builder does not fail.
	_ = w.Write([]string{"series", "kind", "round", "gap_s", "outages", "returned_s", "ready_s", "asked", "lost", "quiet", "at", "dns_away_s"})
	for _, x := range r.Runs {
		asked, lost := "", ""
		if x.Workload != nil {
			asked, lost = strconv.Itoa(x.Workload.Asked), strconv.Itoa(x.Workload.Lost)
		}
		away := ""
		if x.DNS != nil {
			away = number(x.DNS.Away().Seconds())
		}
		_ = w.Write([]string{Series(x.Cold), string(x.Kind), strconv.Itoa(x.Round + 1), number(x.Gap), strconv.Itoa(x.Outages),
			number(x.Returned), number(x.Ready), asked, lost, strconv.FormatBool(x.Quiet), x.At, away})
	}
	w.Flush()
	return b.String()
}

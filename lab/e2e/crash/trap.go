package crash

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"belay.dev/lab/e2e/stub/k3s"
	"belay.dev/lab/e2e/stub/systemd"
)

// Trap is a way into "needs a human": something outside of Belay that no step gets past, and what a person mends before typing
// what the report names.
type Trap struct {
	Name string
	Goal Goal
	// Kills are the points at which belay is killed, one command after the other, before something is spoiled; none: it is spoiled
	// with K3s stopped, before the first command.
	Kills       []string
	Spoil, Mend func(w *World, run string) error
	// Down says whether it is K3s itself that the trap keeps down; the report has to say why then.
	Down string
	// End is that of the run when it is resumed after the cause was mended.
	End string
}

const away = "root/away"

// moved is a directory or file that somebody moves out of the way, and back.
func moved(path string) (spoil, mend func(*World, string) error) {
	at := func(w *World, run string) string { return w.Path(strings.ReplaceAll(path, "RUN", run)) }
	return func(w *World, run string) error { return os.Rename(at(w, run), w.Path(away)) },
		func(w *World, run string) error { return os.Rename(w.Path(away), at(w, run)) }
}

func refuse(w *World, _ string) error {
	return os.WriteFile(w.Path(k3s.Broken), []byte("port 6443 is taken by another program"), 0o644)
}

func accept(w *World, _ string) error { return os.Remove(w.Path(k3s.Broken)) }

func nothing(*World, string) error { return nil }

// overDamage is a command that takes a committed upgrade back over a datastore that nobody can read.
func overDamage(argv ...string) Goal {
	return Goal{Name: "damaged-" + argv[0], To: good, Before: upgrade(good), Argv: append(argv, "--soak", "0s"), End: "committed"}
}

func damage(w *World, run string) error {
	return errors.Join(os.WriteFile(w.database(), []byte(strings.Repeat("x", 9000)), 0o600), os.RemoveAll(w.database()+"-wal"), refuse(w, run))
}

// inTheWay puts a directory with a file in it where a run removes a file.
func inTheWay(path string) (spoil, mend func(*World, string) error) {
	at := func(w *World, run string) string { return w.Path(strings.ReplaceAll(path, "RUN", run)) }
	return func(w *World, run string) error {
			return errors.Join(os.RemoveAll(at(w, run)), os.MkdirAll(filepath.Join(at(w, run), "somebody's"), 0o755))
		}, func(w *World, run string) error {
			return os.RemoveAll(at(w, run))
		}
}

func goal(name string) Goal {
	return Goals[slices.IndexFunc(Goals, func(g Goal) bool { return g.Name == name })]
}

// Traps are the ways into "needs a human" that the engine has.
func Traps() []Trap {
	takeCopy, bringCopy := moved(dataDir + "/server.belay-RUN")
	block, clear := inTheWay(dataDir + "/.belay-reserve-RUN")
	return []Trap{
		{Name: "the rollback copy is missing", Goal: goal("back"), Kills: []string{"after turn n1.gate"}, Spoil: takeCopy, Mend: bringCopy, End: "restored"},
		{Name: "the old version does not start", Goal: goal("back"), Kills: []string{"after turn n1.gate"}, Spoil: refuse, Mend: accept, Down: "6443", End: "restored"},
		{Name: "the cleanup fails", Goal: goal("upgrade"), Kills: []string{"before intent n1.commit"}, Spoil: block, Mend: clear, End: "committed"},
		{Name: "resumed too often", Goal: goal("upgrade"), Kills: append([]string{"before intent n1.arm-guard"}, slices.Repeat([]string{"after resumed"}, 29)...), Spoil: nothing, Mend: nothing, End: "committed"},
		{Name: "killed too often in one step", Goal: goal("back"), Kills: slices.Repeat([]string{"after intent n1.back.put-back"}, 3), Spoil: nothing, Mend: nothing, End: "restored"},
		{Name: "what is restored does not start", Goal: overDamage("restore", "RUN"), Spoil: damage, Mend: accept, Down: "6443", End: "committed"},
		{Name: "what a rollback brings back does not start", Goal: overDamage("rollback"), Spoil: damage, Mend: accept, Down: "6443", End: "committed"},
	}
}

var named = regexp.MustCompile("`(belay [^`]+)`")

// Trapped drives a run into a trap and out again: `resume` after the cause was mended, or `abandon` and a restore.
func Trapped(dir, template string, p Programs, trap Trap, way string) (r Result) {
	r.Schedule = Schedule{Goal: trap.Goal}
	w, err := NewWorld(dir, template, p)
	if err == nil {
		defer w.Close()
		err = w.start()
	}
	if err != nil {
		r.Wrong = append(r.Wrong, "the world: "+err.Error())
		return r
	}
	g := &game{w: w, s: r.Schedule, r: &r}
	report := g.fall(trap)
	if len(r.Wrong) > 0 {
		return r
	}
	switch way {
	case "resume":
		g.spoil(trap.Mend)
		if d := g.typed(report, "belay resume "); d.Code != map[string]int{"committed": 0, "restored": 3}[trap.End] {
			g.wrong("it ended with exit %d", d.Code)
		}
		if g.over(); g.r.End != trap.End {
			g.wrong("mended and resumed, it ended %q (%s), not %q", g.r.End, g.r.Why, trap.End)
		}
	case "abandon":
		if d := g.typed(report, "belay abandon ", "--yes"); d.Code != 0 {
			g.wrong("it could not be given up: exit %d", d.Code)
		}
		g.spoil(trap.Mend)
		d := g.typed(report, "belay restore ", "--soak", "0s")
		if next := regexp.MustCompile(`(belay restore \S+ --discard-writes-since \S+)`).FindString(d.Out + d.Err); d.Code == 1 && next != "" {
			d = g.typed("`"+next+"`", "belay restore ", "--soak", "0s")
		}
		if d.Code != 0 {
			g.wrong("its backup could not be restored: exit %d", d.Code)
		}
	}
	if d := w.Do(systemd.Order{Do: "settle", Within: patience}); d.State != "active" {
		g.wrong("K3s is %s at the end", d.State)
	}
	if g.marked() {
		g.wrong("a marker stays")
	}
	// Whoever came out is free to begin again.
	if d := g.say([]string{"backup"}); d.Code != 0 {
		g.wrong("no new run can begin: exit %d", d.Code)
	}
	return r
}

// fall ends the run in its trap and returns what the report says.
func (g *game) fall(trap Trap) string {
	argv := trap.Goal.Argv
	if trap.Goal.Before != nil {
		g.first = g.newest()
		argv = g.withFirst(argv)
	}
	if len(trap.Kills) == 0 {
		if err := g.w.stop(); err != nil {
			g.wrong("%v", err)
		}
		g.spoil(trap.Spoil)
	}
	passed := map[string]int{}
	for _, at := range trap.Kills {
		passed[at]++
		g.arm(Fault{Victims: "belay", Point: fmt.Sprintf("%d\tbelay\t%s", passed[at], at)})
		d := g.say(argv)
		g.disarm()
		if argv = []string{"resume"}; d.Code != -9 {
			g.wrong("the harness: %q was not passed", at)
			return ""
		}
	}
	if len(trap.Kills) > 0 {
		g.current()
		g.spoil(trap.Spoil)
	}
	d := g.say(argv)
	if d.Code != 4 || !g.over() || g.r.End != "needs-human" {
		g.wrong("%s: it ended %q with exit %d, and was to need a human", trap.Name, g.r.End, d.Code)
		return ""
	}
	if trap.Down == "" && d.State != "active" {
		g.wrong("it needs a human, K3s is %s, and nothing outside of Belay keeps it down", d.State)
	}
	// A summary that has no room for all next steps refers to the full report.
	if strings.Contains(d.Out, "`belay report "+g.run+"`") {
		d = g.say([]string{"report", g.run})
	}
	return d.Out + d.Err
}

func (g *game) spoil(how func(*World, string) error) {
	if err := how(g.w, g.run); err != nil {
		g.wrong("the harness: %v", err)
	}
}

// typed types the command that begins so, as a text names it; more is what a person answers on a terminal.
func (g *game) typed(text, begins string, more ...string) systemd.Done {
	for _, m := range named.FindAllStringSubmatch(text, -1) {
		if strings.HasPrefix(m[1], begins) {
			return g.say(append(strings.Fields(m[1])[1:], more...))
		}
	}
	g.wrong("the report names no `%s…`", begins)
	return systemd.Done{Code: -1}
}

func (g *game) say(argv []string) systemd.Done {
	d := g.w.belay(argv, points)
	g.r.Log = append(g.r.Log, fmt.Sprintf("%s: exit %d, K3s %s\n%s%s", strings.Join(argv, " "), d.Code, d.State, tail(d.Out, 3000), tail(d.Err, 1500)))
	return d
}

// Trap plays every way into "needs a human", and both ways out of it; false when one of them is closed.
func (s *Suite) Trap() (bool, error) {
	traps := Traps()
	var goals []Goal
	for _, t := range traps {
		if !slices.ContainsFunc(goals, func(g Goal) bool { return g.Name == t.Goal.Name }) {
			goals = append(goals, t.Goal)
		}
	}
	if err := s.makeTemplates(goals); err != nil {
		return false, err
	}
	ways := []string{"resume", "abandon"}
	results := inParallel(s.Parallel, len(traps)*len(ways), func(i int) Result {
		t, way := traps[i/len(ways)], ways[i%len(ways)]
		dir := filepath.Join(s.Dir, fmt.Sprintf("trap-%d", i))
		r := Trapped(dir, s.templates[t.Goal.Name], s.Programs, t, way)
		if len(r.Wrong) == 0 || !s.Keep {
			_ = discard(dir)
		}
		return r
	})
	ok := true
	for i, r := range results {
		t, way := traps[i/len(ways)], ways[i%len(ways)]
		if len(r.Wrong) == 0 {
			fmt.Fprintf(s.Out, "needs manual intervention: %s; resolved by %s\n", t.Name, way)
			continue
		}
		ok = false
		fmt.Fprintf(s.Out, "FAILED %s, with %s: %s\n%s\n", t.Name, way, strings.Join(r.Wrong, "\n       "), strings.Join(r.Log, "\n"))
	}
	fmt.Fprintf(s.Out, "%d schedules\n", len(results))
	return ok, nil
}

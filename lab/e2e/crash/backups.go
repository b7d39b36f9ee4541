package crash

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"belay.dev/lab/e2e/stub/k3s"
	"belay.dev/lab/e2e/stub/systemd"
)

const fullDisk = "full-disk"

var errNotReached = errors.New("the pass did not reach that point")

// backupFault is a full disk, or the kill of one of the Victims, at the crash point with this number.
type backupFault struct {
	what  string
	point int
}

func (f backupFault) String() string { return fmt.Sprint(f.what, " ", f.point) }

// backupTrial disturbs one pass, which takes a regular backup and then removes backups, copies, downloads and a release.
type backupTrial struct {
	*Suite
	template string
	// before are the backups before that pass: a regular one, those of two upgrades, and one by hand.
	before []Backup
	// restored has the digests of the backups that were restored. Most faults leave most backups as they were.
	restored sync.Map
}

// FaultsInBackups has a kill and a full disk at each point of that pass, or at most limit faults, or only the named one.
func (s *Suite) FaultsInBackups(seed uint64, limit int, only string) (bool, error) {
	t := &backupTrial{Suite: s, template: filepath.Join(s.Dir, "history")}
	defer discard(t.template)
	if err := t.makeHistory(); err != nil {
		return false, err
	}
	trace, err := t.play(backupFault{})
	if err != nil {
		return false, fmt.Errorf("the undisturbed pass: %w", err)
	}
	for _, dir := range []string{state + "/backups/", Share, dataDir + "/data/", BelayDir + "/releases/"} {
		if !strings.Contains(strings.Join(trace, "\n"), "\tremoved "+dir) {
			return false, fmt.Errorf("the undisturbed pass has removed nothing in %s", dir)
		}
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	var faults []backupFault
	for i, line := range trace {
		stands, _, _ := strings.Cut(line, "\t")
		faults = append(faults, backupFault{[]string{stands, "node"}[rng.IntN(2)], i + 1}, backupFault{fullDisk, i + 1})
	}
	rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	if only != "" {
		f := &faults[0]
		if _, err := fmt.Sscan(only, &f.what, &f.point); err != nil || f.point < 1 || f.point > len(trace) {
			return false, fmt.Errorf("%q is no fault such as %q", only, faults[1])
		}
		limit = 1
	}
	if limit > 0 {
		faults = faults[:min(limit, len(faults))]
	}
	fmt.Fprintf(s.Out, "the pass has %d crash points\n", len(trace))
	results := inParallel(s.Parallel, len(faults), func(i int) (r Result) {
		f := faults[i]
		if _, err := t.play(f); err != nil {
			r.Wrong = []string{err.Error()}
			fmt.Fprintf(s.Out, "FAILED at %q: %v\n       again: ./dev crash --backups --again %q\n", trace[f.point-1], err, f)
		} else {
			fmt.Fprintf(s.Out, "held: %s\t%s\n", f, trace[f.point-1])
		}
		return r
	})
	fmt.Fprintf(s.Out, "%d schedules, seed %d\n", len(results), seed)
	return !slices.ContainsFunc(results, func(r Result) bool { return r.Wrong != nil }), nil
}

func (t *backupTrial) makeHistory() error {
	later := k3s.Release{Tag: "v1.36.5+k3s1", Kind: k3s.Good}
	s, err := NewServer(t.template, t.Programs, []k3s.Release{good, later}, false)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.Follow("backups: {keepDaily: 1, keepWeekly: 0, keepMonthly: 0}", "backupTo: "+Share); err != nil {
		return err
	}
	for _, args := range [][]string{{"tend"}, upgrade(good, "--no-follow-up"), upgrade(later, "--no-follow-up"), {"backup"}} {
		if _, err := s.Type(args...); err != nil {
			return err
		}
	}
	if t.before, err = s.Backups(); err != nil || len(t.before) != 4 {
		return fmt.Errorf("four runs have left the backups %v (%v)", t.before, err)
	}
	if err := s.stop(); err != nil {
		return err
	}
	restoring, err := copyServer(t.template+"-restored", t.template, t.Programs)
	if err != nil {
		return err
	}
	defer restoring.Discard()
	return t.restoreAll(restoring, t.before)
}

// play returns the points that the pass has come by.
func (t *backupTrial) play(f backupFault) (trace []string, err error) {
	s, err := copyServer(filepath.Join(t.Dir, fmt.Sprint(f.what, f.point)), t.template, t.Programs)
	if err != nil {
		return nil, err
	}
	defer func() {
		if s.Close(); err == nil || !t.Keep {
			_ = discard(s.Root)
		}
	}()
	if err := f.disturb(s); err != nil {
		return nil, err
	}
	if trace = strings.Split(strings.TrimSpace(s.Text("crash/trace")), "\n"); len(trace) < f.point {
		return nil, errNotReached
	}
	return trace, t.judge(s)
}

func (f backupFault) disturb(s *Server) (err error) {
	mend, then := func() error { return nil }, "settle"
	if f.what == fullDisk {
		mend, err = s.fillAt(f.point)
	} else {
		err = os.WriteFile(s.Path("crash/kill"), fmt.Appendf(nil, "%s\t%d\n", f.what, f.point), 0o644)
	}
	if err := errors.Join(err, s.SetDay(1)); err != nil {
		return err
	}
	if d := s.belay([]string{"tend"}, setClock, points); d.Hung || strings.Contains(d.Err, "panicked") {
		return fmt.Errorf("the pass hangs or has panicked: %s", tail(d.Err, 1500))
	}
	if f.what == "node" {
		then = "boot"
	}
	if d := s.Do(systemd.Order{Do: then, Within: patience}); d.Hung || d.State != "active" {
		return fmt.Errorf("Belay goes on working, or K3s is %s", d.State)
	}
	return mend()
}

func (t *backupTrial) judge(s *Server) error {
	listed, err := s.Backups()
	if err != nil {
		return err
	}
	if !slices.Contains(listed, t.before[2]) || !slices.Contains(listed, t.before[3]) ||
		!slices.ContainsFunc(listed, func(b Backup) bool { return b.Reason == "regular" }) {
		return fmt.Errorf("a regular backup, that of the last upgrade and that by hand must stay, but there are only %v", listed)
	}
	receipts, _ := filepath.Glob(s.Path(Share + "/*/*[0-9a-f]/receipt.json"))
	if len(receipts) == 0 {
		return errors.New("the share has no copy left")
	}
	var copies []string
	for _, receipt := range receipts {
		copies = append(copies, digestOfTree(filepath.Dir(receipt)))
	}
	if err := t.restoreAll(s, listed); err != nil {
		return err
	}
	for i, digest := range copies {
		if _, isSame := t.restored.Load(digest); !isSame {
			return fmt.Errorf("%s is in a copy that differs from its backup", receipts[i])
		}
	}
	return recovers(s)
}

// restoreAll begins with the newest, so that K3s only goes back.
func (t *backupTrial) restoreAll(s *Server, listed []Backup) error {
	// A restore takes a backup, which may mend the binary of the others.
	digests := map[Backup]string{}
	for _, b := range listed {
		digests[b] = digestOfTree(s.Path(b.Path))
	}
	for _, b := range slices.Backward(listed) {
		if _, isKnown := t.restored.Load(digests[b]); isKnown {
			continue
		}
		err := s.Restore(b)
		if err != nil && strings.Contains(err.Error(), "belay resume") {
			s.belay([]string{"resume"}, setClock) // it may end either way
			err = s.Restore(b)
		}
		if err != nil {
			return err
		}
		t.restored.Store(digests[b], true)
	}
	return nil
}

// recovers demands that the next day has its backup, and that nothing incomplete is left.
func recovers(s *Server) error {
	// The exit code is that of the disturbed run, if this pass ends it.
	d, err := s.Pass(2)
	if err != nil && d.Code != 3 {
		return err
	}
	copies, _ := filepath.Glob(s.Path(Share + "/*/*"))
	if !strings.Contains(d.Out, "succeeded and is verified") || strings.Contains(d.Out, "the scheduled backup failed") || strings.Contains(d.Out, "the scheduled backup is overdue") {
		return fmt.Errorf("the next day has no backup, or names a trouble: %s", tail(d.Out, 700)+tail(d.Err, 700))
	}
	backups, _ := filepath.Glob(s.Path(state + "/backups/*"))
	for _, dir := range append(copies, backups...) {
		if _, err := os.Stat(dir + "/receipt.json"); err != nil || strings.HasSuffix(dir, ".partial") {
			return fmt.Errorf("the next day's pass has left the incomplete %s: %s", dir, tail(d.Out+d.Err, 600))
		}
	}
	if left, _ := filepath.Glob(s.Path(dataDir + "/data/" + Old.Hash() + "*")); left != nil {
		return fmt.Errorf("the next day's pass has left %s", left)
	}
	return nil
}

// digestOfTree covers the names and contents of all files.
func digestOfTree(dir string) string {
	var all []byte
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			content, _ := os.ReadFile(path)
			all = fmt.Appendln(all, strings.TrimPrefix(path, dir), sum(content))
		}
		return nil
	})
	return sum(all)
}

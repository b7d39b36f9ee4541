// Command year lets a policy back up the stub of K3s each day, and upgrade it each month: `./dev bench year`.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"belay.dev/lab/e2e/crash"
	"belay.dev/lab/e2e/stub/k3s"
)

const (
	year = 365
	mb   = 1e6
	// mostBackups are those of 7 days, 4 weeks and 6 months, and that of the last upgrade.
	mostBackups = 7 + 4 + 6 + 1
)

func main() {
	programs := flag.String("programs", "", "the directory with belay, belay-helper and the stub")
	days := flag.Int("days", 2*year, "how many days; the growth is judged from 730 on")
	step := flag.Int("step", 1, "reconcile only every N days, for a slow machine")
	binary := flag.Int("binary", 8, "the size of K3s' binary in MB; the real one has about 75")
	flag.Parse()
	if err := run(crash.Programs{Dir: *programs}, max(*days, 1), max(*step, 1), *binary*mb); err != nil {
		fmt.Fprintln(os.Stderr, "year:", err)
		os.Exit(1)
	}
}

func monthOf(day int) int { return (day - 1) * 12 / year }

func run(programs crash.Programs, days, step, binary int) error {
	var releases []k3s.Release
	for month := range monthOf(days) + 1 {
		releases = append(releases, k3s.Release{Tag: fmt.Sprintf("v1.35.%d+k3s1", 40+month), Kind: k3s.Good, Padding: binary})
	}
	s, err := crash.NewServer(filepath.Join(os.TempDir(), fmt.Sprint("belay-year-", os.Getpid())), programs, releases, false)
	if err != nil {
		return err
	}
	defer s.Discard()
	fmt.Println("| day | backups | runs | Belay's files | of these, records of runs |\n|---|---|---|---|---|")
	sizes := map[int]float64{}
	for day := 1; day <= days; day++ {
		// Both years have their passes on the same days, so that their ends can be compared.
		if (day-1)%year%step == 0 {
			if err := live(s, day, releases[monthOf(day)].Tag); err != nil {
				return fmt.Errorf("day %d: %w", day, err)
			}
		}
		if sizes[day] = size(s, allFiles...); day == days || monthOf(day+1) != monthOf(day) {
			fmt.Printf("| %d | %d | %d | %.1f MB | %.1f MB |\n", day, len(find(s, backups)), len(find(s, runs)), sizes[day]/mb, size(s, runs, runsOfNode)/mb)
		}
	}
	fmt.Println()
	if days >= 2*year {
		growth := 100 * (sizes[days]/sizes[days-year] - 1)
		fmt.Printf("growth in the last year: %.1f %% (bound 10 %%)\n", growth)
		if growth >= 10 {
			err = errors.New("the files grow too fast")
		}
	}
	return errors.Join(err, measure(s, "status"), measure(s, "tend"), oneMoreBackup(s), restoreOldest(s))
}

// live makes the pass of one day, after which this release must run.
func live(s *crash.Server, day int, tag string) error {
	if !s.Runs(tag) {
		if err := s.Follow("version: "+tag, "soak: 0s", "backups: {every: 1d}"); err != nil {
			return err
		}
	}
	before := find(s, backups)
	d, err := s.Pass(day)
	after := find(s, backups)
	hasNew := slices.ContainsFunc(after, func(path string) bool { return !slices.Contains(before, path) })
	if err == nil && (!s.Runs(tag) || !hasNew || len(after) < min(len(before), 7) || len(after) > mostBackups) {
		return fmt.Errorf("%s runs: %v; %d backups, with a new one: %v\n%s%s", tag, s.Runs(tag), len(after), hasNew, d.Out, d.Err)
	}
	return err
}

// measure only prints, because times depend on the machine.
func measure(s *crash.Server, command string) error {
	const times = 5
	var took, cpu []time.Duration
	var peak int64
	for range times {
		begun := time.Now()
		d, err := s.Type(command)
		if err != nil {
			return err
		}
		took, cpu, peak = append(took, time.Since(begun)), append(cpu, d.CPU), max(peak, d.PeakKiB)
	}
	slices.Sort(took)
	slices.Sort(cpu)
	fmt.Printf("belay %s, median of %d: %.2f s, %.2f s of CPU time; at most %.0f MB (goals 1 s, 100 MB)\n",
		command, times, took[times/2].Seconds(), cpu[times/2].Seconds(), float64(peak)*1024/mb)
	return nil
}

func oneMoreBackup(s *crash.Server) error {
	var all, data float64
	// The first one may be the first of its release.
	for range 2 {
		all, data = size(s, allFiles...), size(s, datastores)
		if _, err := s.Type("backup"); err != nil {
			return err
		}
	}
	all, data = size(s, allFiles...)-all, size(s, datastores)-data
	fmt.Printf("one more backup: its datastore of %.2f MB, and %.2f MB more (bound 1 MB)\n", data/mb, (all-data)/mb)
	if all-data > mb {
		return errors.New("a backup takes too much space")
	}
	return nil
}

func restoreOldest(s *crash.Server) error {
	listed, err := s.Backups()
	if err != nil || len(listed) != len(find(s, backups)) {
		return fmt.Errorf("only %d backups are listed (%v)", len(listed), err)
	}
	if err = s.Restore(listed[0]); err == nil {
		fmt.Printf("the oldest backup restores: %s; the newest is %s\n", listed[0].Run, listed[len(listed)-1].Run)
	}
	return err
}

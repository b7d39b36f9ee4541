// Command crash kills Belay at every point, on a stub of K3s: `./dev crash`.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"belay.dev/lab/e2e/crash"
	"belay.dev/lab/e2e/layout"
)

func main() {
	ok, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "crash:", err)
		os.Exit(1)
	}
	if !ok {
		os.Exit(1)
	}
}

func run() (bool, error) {
	programs := flag.String("programs", "", "the directory with belay, belay-helper and the stub")
	dir := flag.String("dir", "/dev/shm/belay-crash", "where worlds are made")
	runs := flag.Int("runs", 5000, "how many schedules, at least every single kill")
	seed := flag.Uint64("seed", uint64(time.Now().Unix()), "of what is sampled")
	single := flag.Bool("single", false, "every point once, with one victim each, and nothing sampled")
	standing := flag.Bool("standing", false, "every point once, with the process that stands at it, and nothing sampled")
	parallel := flag.Int("parallel", 6*runtime.NumCPU(), "worlds beside each other; half of their time they wait")
	names := flag.String("goals", "", "only these, separated by commas")
	again := flag.String("again", "", "repeat one schedule, as a failure prints it")
	keep := flag.Bool("keep", false, "leave the world of a failure")
	mutants := flag.String("mutants", "", "hunt bugs: all, or some by name, separated by commas")
	where := flag.String("layout", "plain", "where the datastore is stored: plain, linked, mounted or endpoint")
	released := flag.String("released", "", "kill runs of released binaries, and continue with this build: at each step, or some")
	flag.StringVar(&crash.ReleasedIn, "released-in", crash.ReleasedIn, "with -released: their folder below programs")
	flag.StringVar(&crash.Samples, "samples", "", "with -released: copy what it wrote of each run into this directory")
	traps := flag.Bool("traps", false, "make runs need manual intervention, and recover them with the commands in the report")
	backups := flag.Bool("backups", false, "a kill and a full disk at each point of a regular backup and its clean-up")
	backupsOf := flag.String("backups-of", "", "restore the backups of the released programs in this folder below programs")
	limit := flag.Int("limit", 0, "at most so many singles or mutants, drawn by the seed")
	flag.Parse()
	place, err := layout.Parse(*where)
	if err != nil {
		return false, err
	}
	goals := crash.Goals
	if *released != "" {
		goals = crash.OfReleased
	}
	if *released == "some" && *names == "" {
		// The first one is the upgrade over SQLite, which most users have.
		others := rand.New(rand.NewPCG(*seed, 1)).Perm(len(goals) - 1)
		goals = []crash.Goal{goals[0], goals[1+others[0]], goals[1+others[1]]}
	}
	if *names != "" {
		of := goals
		goals = nil
		for _, g := range of {
			if strings.Contains(","+*names+",", ","+g.Name+",") {
				goals = append(goals, g)
			}
		}
	}
	base := filepath.Join(*dir, fmt.Sprint(os.Getpid()))
	s := &crash.Suite{Programs: crash.Programs{Dir: *programs}, Layout: place, Dir: base, Parallel: *parallel, Out: os.Stdout, Keep: *keep}
	if !*keep {
		defer s.Discard()
	}
	if *traps {
		return s.Trap()
	}
	if *backups {
		return s.FaultsInBackups(*seed, *limit, *again)
	}
	if *backupsOf != "" {
		return true, s.RestoreReleased(*backupsOf)
	}
	if *again != "" {
		one, err := crash.Parse(*again)
		if err != nil {
			return false, err
		}
		goals = []crash.Goal{one.Goal}
		if err := s.Prepare(goals); err != nil {
			return false, err
		}
		ok := s.Play([]crash.Schedule{one})
		s.Summary(0, time.Second)
		return ok, nil
	}
	begun := time.Now()
	if err := s.Prepare(goals); err != nil {
		return false, err
	}
	rng := rand.New(rand.NewPCG(*seed, 0))
	if *mutants != "" {
		return hunt(s, *mutants, goals, rng, *runs, *limit)
	}
	if *released != "" {
		ok := s.Play(s.AfterRelease(goals, rng, *released == "each"))
		s.Summary(*seed, time.Since(begun))
		return ok, nil
	}
	kills := crash.Every
	switch {
	case *standing:
		kills, *single = crash.Standing, true
	case *single:
		kills = crash.Once
	}
	all := s.Singles(goals, rng, kills)
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if *limit > 0 && len(all) > *limit {
		fmt.Printf("a share: %d of %d single kills, drawn by seed %d\n", *limit, len(all), *seed)
		all = all[:*limit]
	}
	if !*single {
		for len(all) < *runs {
			all = append(all, s.Sampled(goals, rng))
		}
	}
	ok := s.Play(all)
	s.Summary(*seed, time.Since(begun))
	left := s.Uncovered()
	if *single {
		left = s.UncoveredPoints()
	}
	if *limit == 0 && len(left) > 0 {
		fmt.Printf("not covered: %d, such as %q\n", len(left), left[0])
		ok = false
	}
	return ok, nil
}

func hunt(s *crash.Suite, which string, goals []crash.Goal, rng *rand.Rand, budget, limit int) (bool, error) {
	names := crash.Mutants
	if which != "all" {
		names = strings.Split(which, ",")
	}
	if limit > 0 && limit < len(names) {
		rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		names = names[:limit]
	}
	killed := 0
	for _, name := range names {
		h := s.Hunt(name, goals, rng, budget)
		if h.By == "" {
			fmt.Printf("%-22s SURVIVED %d schedules\n", h.Mutant, h.Schedules)
			continue
		}
		killed++
		fmt.Printf("%-22s killed after %3d schedules by %s: %s\n", h.Mutant, h.Schedules, h.By, h.Why)
	}
	fmt.Printf("%d of %d bugs found\n", killed, len(names))
	return killed == len(names), nil
}

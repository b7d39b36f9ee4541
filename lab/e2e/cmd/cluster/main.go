// Command cluster measures what a new version costs a whole cluster: `./dev bench cluster` and `waves`. `database`
// measures the backup of an external one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
	"belay.dev/lab/e2e/rollout"
)

const usage = `usage: ./dev bench cluster [--runs N] [--publish]
       ./dev bench waves [--released] [--agents N]
       ./dev bench database

cluster: one server with three agents gets a new version by a script that waits for
each node, and by Belay.
waves: Belay upgrades one server and many agents with its usual soak.
database: Belay backs up 500,000 rows from PostgreSQL, and from MariaDB.

  --runs N      of each method (3)
  --publish     write the table into docs/performance.md
  --agents N    how many (20)
  --released    measure the binaries of commit 6013cfd3
`

const labName = "rollout"

var usualAgents = map[string]int{"cluster": 3, "waves": 20, "database": 0}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var name string
	if len(os.Args) > 1 {
		name = os.Args[1]
	}
	agents, known := usualAgents[name]
	if !known {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	f := flag.NewFlagSet(name, flag.ContinueOnError)
	f.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	runs, publish := f.Int("runs", 3, ""), f.Bool("publish", false, "")
	if name == "waves" {
		f.IntVar(&agents, "agents", agents, "")
	}
	err := f.Parse(os.Args[2:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil || f.NArg() > 0 || *runs < 1 {
		if err == nil {
			f.Usage()
		}
		os.Exit(2)
	}
	if name == "database" {
		err = measureBackups(ctx)
	} else if name == "waves" {
		err = onCluster(ctx, agents, func(b *rollout.Bench) error {
			row, err := b.MeasureWaves(ctx)
			if err == nil {
				fmt.Print(gap.Machine(), "\n\n", rollout.WavesHead, row)
			}
			return err
		})
	} else {
		err = measure(ctx, agents, *runs, *publish)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, agents, runs int, publish bool) error {
	var made []rollout.Run
	err := onCluster(ctx, agents, func(b *rollout.Bench) (err error) {
		made, err = makeRuns(ctx, b, runs)
		return err
	})
	if err != nil {
		return err
	}
	releases := "the lab's own releases"
	if release.Real() {
		releases = "real K3s"
	}
	spread := "Medians, in brackets the fastest and the slowest run"
	if runs < 3 {
		spread = "Too few runs for a median"
	}
	table := fmt.Sprintf("%s to %s, %s; agents: %d, runs of each method: %d; %s. %s.\n\n%s",
		labtest.From, labtest.To, releases, agents, runs, gap.Machine(), spread, rollout.Table(made))
	fmt.Println(table)
	if !publish {
		return nil
	}
	page := filepath.Join("docs", "performance.md")
	say("written: " + page)
	return gap.PutTable(page, rollout.TableBegin, rollout.TableEnd, table)
}

func measureBackups(ctx context.Context) error {
	fmt.Print(gap.Machine(), "\n\n", rollout.DatabaseHead)
	for _, datastore := range []k3s.Datastore{k3s.Postgres, k3s.MariaDB} {
		err := lab.With(ctx, labName, say, func(l *lab.Lab) error {
			row, err := rollout.MeasureBackup(ctx, l, labtest.From, datastore, 500_000)
			fmt.Print(row)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// onCluster makes a cluster for as long as `use` needs it.
func onCluster(ctx context.Context, agents int, use func(*rollout.Bench) error) error {
	dir, err := os.MkdirTemp("", "belay-cluster-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return lab.With(ctx, labName, say, func(l *lab.Lab) error {
		b, err := rollout.Prepare(ctx, l, dir, labtest.From, labtest.To, agents)
		if err != nil {
			return err
		}
		return use(b)
	})
}

func makeRuns(ctx context.Context, b *rollout.Bench, runs int) (made []rollout.Run, err error) {
	for i := range runs {
		for _, way := range rollout.Ways {
			run, err := b.Measure(ctx, way)
			if err != nil {
				return nil, err
			}
			made = append(made, run)
			say(fmt.Sprintf("run %d of %d, %-10s %5.1f s, %d of %d pods disturbed, %d nodes down at once",
				i+1, runs, run.Way, run.Seconds, run.Disturbed, run.Pods, run.AtOnce))
		}
	}
	return made, nil
}

func say(line string) { fmt.Fprintln(os.Stderr, "·", line) }

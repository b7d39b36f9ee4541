// Command gap measures the API downtime of an upgrade: `./dev bench gap`.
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

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/downtime"
	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

const usage = `usage: ./dev bench gap [--datastore sqlite|etcd] [--mb N] [--disk-speed N] [--runs N] [--fresh] [--publish]

On one server, in turn: an upgrade by Belay, and a plain restart. One client reads
from the API 20 times per second, and another writes 10 times per second.
Each run is saved immediately; run the command again to add the missing ones.

  --datastore D   sqlite (default) or etcd
  --mb N          the size of the datastore (10)
  --disk-speed N  limit the server's disk to N MB per second
  --runs N        of each method (10)
  --fresh         discard the saved runs
  --publish       write the runs into benchmark-results/, and the table into docs/performance.md
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var s downtime.Setting
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	flag.StringVar(&s.Datastore, "datastore", "sqlite", "")
	flag.IntVar(&s.MB, "mb", 10, "")
	flag.IntVar(&s.DiskSpeed, "disk-speed", 0, "")
	runs, fresh, publish := flag.Int("runs", downtime.Enough, ""), flag.Bool("fresh", false, ""), flag.Bool("publish", false, "")
	flag.Parse()
	if flag.NArg() > 0 || *runs < 1 || s.Datastore != "sqlite" && s.Datastore != "etcd" {
		flag.Usage()
		os.Exit(2)
	}
	if err := measure(ctx, s, *runs, *fresh, *publish); err != nil {
		fmt.Fprintln(os.Stderr, "gap:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, s downtime.Setting, runs int, fresh, publish bool) (err error) {
	if publish && runs < downtime.Enough {
		return fmt.Errorf("a published series needs at least %d runs", downtime.Enough)
	}
	if s.Versions, err = gap.ReadVersions(labtest.From, labtest.To); err != nil {
		return err
	}
	record, err := gap.OpenRecord[downtime.Setting, downtime.Round](filepath.Join(cache.Dir(), "gap", s.Name()), s, fresh)
	if err != nil {
		return err
	}
	if len(record.Runs) < runs {
		var b downtime.Bench
		err := lab.With(ctx, "gap", say, func(l *lab.Lab) error { return addRounds(ctx, l, &b, record, runs) })
		if err = errors.Join(err, b.Close()); err != nil {
			return fmt.Errorf("%w\n%d runs are kept in %s; run the same command to continue", err, len(record.Runs), record.Path)
		}
	}
	fmt.Println(downtime.Table([]*downtime.Record{record}))
	if !publish {
		return nil
	}
	return gap.Publish(record, ".", "gap", downtime.Table)
}

func addRounds(ctx context.Context, l *lab.Lab, b *downtime.Bench, record *downtime.Record, runs int) error {
	if err := b.Prepare(ctx, l, record.Setting); err != nil {
		return err
	}
	for len(record.Runs) < runs {
		r, err := b.Round(ctx)
		if err == nil {
			err = record.Add(r)
		}
		if err != nil {
			return err
		}
		say(fmt.Sprintf("%d of %d: downtime %.2f s with Belay (keep %.2f s, %.0f s in all, helper %d MB), %.2f s with a restart",
			len(record.Runs), runs, r.Belay.Downtime, r.Steps["keep"], r.Belay.Seconds, r.HelperMB, r.Restart.Downtime))
	}
	return nil
}

func say(line string) { fmt.Fprintln(os.Stderr, "·", line) }

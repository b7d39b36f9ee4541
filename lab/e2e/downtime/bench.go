// Package downtime compares the API downtime of an upgrade by Belay with that of a plain restart: `./dev bench gap`.
package downtime

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/busy"
	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
	"belay.dev/lab/e2e/slowdisk"
)

const (
	writesPerSecond = 10
	limit           = 30 * time.Minute
	saved           = "/usr/local/bin/.k3s-before"
)

// Bench is one server that goes to the new version and back, again and again.
type Bench struct {
	setting Setting
	node    *node.Node
	belay   *belay.Belay
	disk    *slowdisk.Disk
}

// Prepare makes the server with the old version, and fills its datastore. Call Close after the lab is down.
func (b *Bench) Prepare(ctx context.Context, l *lab.Lab, s Setting) error {
	b.setting = s
	datastore, err := k3s.ParseDatastore(s.Datastore)
	if err != nil {
		return err
	}
	var opt lab.Options
	if s.DiskSpeed > 0 {
		opt.DiskMB = 4000 + 12*s.MB
	}
	if b.node, err = l.Up(ctx, "n1", opt); err != nil {
		return err
	}
	if s.DiskSpeed > 0 {
		if err := b.node.Stop(ctx); err != nil {
			return err
		}
		if b.disk, err = slowdisk.Wrap(b.node.Image()); err != nil {
			return err
		}
		if err := b.node.Boot(ctx); err != nil {
			return err
		}
	}
	setup := k3s.Options{Datastore: datastore, Config: []string{`kube-apiserver-arg: ["event-ttl=48h"]`}}
	if err := k3s.Up(ctx, b.node, release.Default(), s.From, setup); err != nil {
		return err
	}
	if b.belay, err = belay.Install(ctx, b.node); err != nil {
		return err
	}
	if err := errors.Join(b.belay.Offer(ctx, release.Default()), busy.Fill(ctx, b.node, s.MB)); err != nil {
		return err
	}
	// The start of K3s leaves SQLite with a WAL as large as the database.
	script := fmt.Sprintf(`cp -a %s %s; cp -P %s/data/current /root/current; systemctl restart k3s`, k3s.Binary, saved, k3s.DataDir)
	if _, err := b.node.Must(ctx, "sh", "-ec", script); err != nil {
		return err
	}
	if err := k3s.Wait(ctx, b.node); err != nil {
		return err
	}
	if b.disk != nil {
		_, err = b.node.Must(ctx, "sync", "-f", "/var/lib")
		b.disk.Limit(s.DiskSpeed)
	}
	return err
}

// Close removes the slow disk, if there is one.
func (b *Bench) Close() error {
	if b.disk == nil {
		return nil
	}
	return b.disk.Close()
}

// Round measures an upgrade, and then the restart that brings the old version back.
func (b *Bench) Round(ctx context.Context) (round Round, err error) {
	var journal belay.Journal
	round.Belay, err = b.measure(ctx, b.setting.To, func(ctx context.Context) (err error) {
		journal, err = b.upgrade(ctx, &round)
		return err
	})
	if err != nil {
		return round, fmt.Errorf("the upgrade: %w", err)
	}
	round.DowntimeByStep = downtimeByStep(journal, round.Belay.outages)
	// The old version is extracted already, and its files are read into the page cache, as those of the running one are.
	script := fmt.Sprintf(`cp -a %[1]s %[1]s.new; mv %[1]s.new %[2]s; cp -P --remove-destination /root/current %[3]s/data/current
		rm -rf %[3]s/data/previous %[3]s/server.belay-* /usr/local/bin/.k3s.belay-* %[4]s/runs %[4]s/node
		cat %[3]s/data/current/bin/k3s >/dev/null`, saved, k3s.Binary, k3s.DataDir, belay.State)
	if _, err := b.node.Must(ctx, "sh", "-ec", script); err != nil {
		return round, err
	}
	round.Restart, err = b.measure(ctx, b.setting.From, func(ctx context.Context) error {
		_, err := b.node.Must(ctx, "systemctl", "restart", "k3s")
		return err
	})
	if err != nil {
		return round, fmt.Errorf("the restart: %w", err)
	}
	return round, nil
}

func (b *Bench) measure(ctx context.Context, tag string, change func(context.Context) error) (run Run, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err := b.node.Must(ctx, "sync", "-f", "/var/lib"); err != nil {
		return run, err
	}
	if b.disk != nil {
		b.disk.WaitUntilIdle(ctx)
	}
	run.Quiet = gap.Quiet(ctx)
	config, err := k3s.AdminConfig(ctx, b.node)
	if err != nil {
		return run, err
	}
	writer, err := busy.StartWriter(ctx, writesPerSecond, b.node)
	if err != nil {
		return run, err
	}
	defer writer.Stop()
	prober, err := gap.StartProber(ctx, config)
	if err != nil {
		return run, err
	}
	defer prober.Stop()
	if err := prober.WaitUntilCalm(ctx); err != nil {
		return run, err
	}
	begin := time.Now()
	if err := change(ctx); err != nil {
		return run, err
	}
	run.Seconds = time.Since(begin).Seconds()
	if err := errors.Join(k3s.Wait(ctx, b.node), prober.WaitUntilCalm(ctx)); err != nil {
		return run, err
	}
	outages, err := gap.Outages(prober.Stop())
	if err != nil || len(outages) == 0 {
		return run, errors.Join(err, errors.New("no downtime was measured"))
	}
	for _, outage := range outages {
		run.Downtime += outage.Length.Seconds()
	}
	run.Outages, run.outages = len(outages), outages
	if gone, made, err := writer.Lost(ctx); err != nil || gone > 0 || made == 0 {
		return run, errors.Join(err, fmt.Errorf("%d of %d confirmed objects are gone", gone, made))
	}
	version, err := k3s.Kubectl(ctx, b.node, "get", "--raw", "/version")
	if err == nil && !strings.Contains(version, strconv.Quote(tag)) {
		err = fmt.Errorf("the API does not report %s: %s", tag, version)
	}
	return run, err
}

func (b *Bench) upgrade(ctx context.Context, round *Round) (belay.Journal, error) {
	peak := busy.WatchHelper(b.node)
	r, err := b.belay.Run(ctx, "upgrade", "--to", b.setting.To, "--soak", "1s", "--yes")
	round.HelperMB = peak()
	if err != nil || r.Code != 0 || r.Report.State() != "committed" {
		return nil, errors.Join(err, errors.New(r.String()))
	}
	journal, err := b.belay.Journal(ctx, r.Report.Run)
	round.Steps = map[string]float64{}
	for _, r := range journal {
		if begun, ok := journal.Find("intent", r.Step); ok && r.Event == "outcome" {
			round.Steps[strings.TrimPrefix(r.Step, "n1.")] = r.At.Sub(begun.At).Round(time.Millisecond).Seconds()
		}
	}
	return journal, err
}

func downtimeByStep(journal belay.Journal, outages []gap.Outage) map[string]float64 {
	sums := map[string]float64{}
	for _, outage := range outages {
		step := "preflight"
		// An outage starts with the last request that succeeded.
		firstFailure := outage.Start.Add(gap.Every)
		for _, r := range journal {
			if r.Event == "intent" && !r.At.After(firstFailure) {
				step = strings.TrimPrefix(r.Step, "n1.")
			}
		}
		sums[step] += outage.Length.Round(time.Millisecond).Seconds()
	}
	return sums
}

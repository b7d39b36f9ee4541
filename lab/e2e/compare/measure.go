package compare

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"belay.dev/lab/e2e/busy"
	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/k3s"
)

const (
	writesPerSecond = 5
	limit           = 30 * time.Minute
	// patience is how long the controller gets for each server with a release that crashes.
	patience = 90 * time.Second
	// aftermath is how long the servers are watched after the bad release. It has a start and a crash.
	aftermath = 40 * time.Second
	// addOnsLimit is how long K3s gets to replace its add-ons after the method has finished.
	addOnsLimit = 2 * time.Minute
	logLines    = 5000
)

// Measure makes one run.
func (b *Bench) Measure(ctx context.Context, method Method) (run Run, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	run.Method = method
	b.log.Reset()
	if err := b.reset(ctx); err != nil {
		return run, err
	}
	b.isFresh = false
	if method == SystemUpgradeController {
		if err := b.installController(ctx); err != nil {
			return run, err
		}
	}
	api, ingress, err := b.startClients(ctx)
	if err != nil {
		return run, err
	}
	defer api.Stop()
	defer ingress.Stop()
	writer, err := busy.StartWriter(ctx, writesPerSecond, b.servers...)
	if err != nil {
		return run, err
	}
	defer writer.Stop()
	begin := time.Now()
	if err := b.change(ctx, &run); err != nil {
		return run, err
	}
	if run.State, err = b.observe(ctx, method); err != nil {
		return run, err
	}
	since := func(shots []gap.Shot) []gap.Shot {
		for len(shots) > 0 && shots[0].Start.Before(begin) {
			shots = shots[1:]
		}
		return shots
	}
	requests, reads := since(ingress.Stop()), since(api.Stop())
	failed, ingressDown := gap.Failures(requests)
	_, apiDown := gap.Failures(reads)
	run.Requests, run.Failed, run.IngressDowntime, run.APIDowntime = len(requests), failed, ingressDown.Seconds(), apiDown.Seconds()
	for _, request := range requests {
		if errors.Is(request.Err, gap.ErrLate) {
			run.Late++
		}
		if !request.OK {
			fmt.Fprintf(&b.log, "%s failed after %s: %v\n", request.Start.Format(time.StampMilli), request.End.Sub(request.Start), request.Err)
		}
	}
	run.Watched, b.isFresh = time.Since(begin).Seconds(), method == Restart
	return run, poll(ctx, "the API to list what was written", func() bool {
		run.LostWrites, run.Writes, err = writer.Lost(ctx)
		return err == nil
	})
}

// Log is what explains the last run: Belay's report, the failed requests, and the logs of K3s.
func (b *Bench) Log(ctx context.Context) string {
	text := b.log.String()
	for _, n := range b.servers {
		text += fmt.Sprintf("\nK3s on %s:\n%s", n.Name, k3s.Log(ctx, n, logLines))
	}
	return text
}

// startClients returns once the machine is quiet, and both clients are served.
func (b *Bench) startClients(ctx context.Context) (api, ingress *gap.Prober, err error) {
	var kubeconfigs [][]byte
	var urls []string
	for _, n := range b.servers {
		kubeconfig, err := k3s.AdminConfig(ctx, n)
		if err != nil {
			return nil, nil, err
		}
		kubeconfigs, urls = append(kubeconfigs, kubeconfig), append(urls, "http://"+n.Address+"/")
	}
	gap.Quiet(ctx)
	if api, err = gap.StartProber(ctx, kubeconfigs...); err != nil {
		return nil, nil, err
	}
	ingress = gap.StartClient(ctx, urls...)
	return api, ingress, errors.Join(api.WaitUntilCalm(ctx), ingress.WaitUntilCalm(ctx))
}

func (b *Bench) change(ctx context.Context, run *Run) (err error) {
	begin := time.Now()
	switch run.Method {
	case Restart:
		for _, n := range b.servers {
			if _, err := n.Must(ctx, "systemctl", "restart", "k3s"); err != nil {
				return err
			}
			if err := k3s.Wait(ctx, n); err != nil {
				return err
			}
		}
	case SystemUpgradeController:
		within := limit
		if b.setting.Crashes {
			within = patience * time.Duration(len(b.servers))
		}
		patient, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		if err = b.upgradeByController(patient); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil
		}
	case Belay:
		err = b.upgradeByBelay(ctx, run)
	}
	run.Seconds = time.Since(begin).Seconds()
	return err
}

func (b *Bench) upgradeByBelay(ctx context.Context, run *Run) error {
	r, err := b.belay.Run(ctx, "upgrade", "--to", b.setting.To, "--yes")
	b.log.WriteString(r.Stdout)
	if expected := map[bool]int{false: 0, true: 3}[b.setting.Crashes]; err != nil || r.Code != expected {
		return errors.Join(err, errors.New(r.String()))
	}
	for _, site := range r.Report.Sites {
		downtime, err := time.ParseDuration(site.Away)
		if err != nil {
			return err
		}
		run.ReportedDowntime = max(run.ReportedDowntime, downtime.Seconds())
	}
	return nil
}

// observe waits for what K3s does after the method has finished, and describes the cluster.
func (b *Bench) observe(ctx context.Context, method Method) (string, error) {
	if method == Restart {
		return "healthy", b.waitForAddOns(ctx, b.setting.From)
	}
	if !b.setting.Crashes {
		patient, cancel := context.WithTimeout(ctx, addOnsLimit)
		defer cancel()
		if err := b.waitForAddOns(patient, b.setting.To); err != nil {
			return "upgraded, but an add-on stays on its old version", ctx.Err()
		}
		return "healthy on the new version", nil
	}
	first := make([]k3s.State, len(b.servers))
	for i, n := range b.servers {
		var err error
		if first[i], err = k3s.Show(ctx, n); err != nil {
			return "", err
		}
	}
	time.Sleep(aftermath) // This is the time in which nothing may happen.
	crashing, upgraded := 0, 0
	for i, n := range b.servers {
		now, err := k3s.Show(ctx, n)
		version, err2 := n.Must(ctx, k3s.Binary, "--version")
		if err = errors.Join(err, err2); err != nil {
			return "", err
		}
		if now != first[i] || now.ActiveState != "active" {
			crashing++
		}
		if strings.Contains(version, b.setting.To) {
			upgraded++
		}
	}
	if crashing == 0 && upgraded == 0 {
		return "healthy on the old version", nil
	}
	return fmt.Sprintf("%d of %d upgraded, %d in a crash loop", upgraded, len(b.servers), crashing), nil
}

type kubeNode struct {
	Metadata struct{ Labels map[string]string }
	Spec     struct{ Unschedulable bool }
}

// nodes asks the first server that answers.
func (b *Bench) nodes(ctx context.Context) (_ []kubeNode, err error) {
	for _, n := range b.servers {
		var list struct{ Items []kubeNode }
		if err = k3s.Get(ctx, n, "/api/v1/nodes", &list); err == nil {
			return list.Items, nil
		}
	}
	return nil, err
}

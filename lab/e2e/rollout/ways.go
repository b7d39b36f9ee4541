package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/node"
)

const newBinary = "/root/k3s-new"

// change gives all nodes their new version, and returns when it began to stop the first one.
func (b *Bench) change(ctx context.Context, way Way) (firstStop time.Time, err error) {
	if way == Belay {
		return b.upgradeByBelay(ctx)
	}
	if err := b.onEach(ctx, b.copyBinary); err != nil {
		return firstStop, err
	}
	firstStop = time.Now()
	return firstStop, b.onEach(ctx, replaceAndWait)
}

type turn func(context.Context, *node.Node) error

func (b *Bench) onEach(ctx context.Context, take turn) error {
	for _, n := range b.nodes() {
		if err := take(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) copyBinary(ctx context.Context, n *node.Node) error {
	binary, err := b.Releases.Binary(b.To)
	if err != nil {
		return err
	}
	return n.PutFile(ctx, binary, newBinary, 0o755)
}

func replaceAndWait(ctx context.Context, n *node.Node) error {
	if _, err := n.Must(ctx, "sh", "-ec", `mv "$0" /usr/local/bin/k3s; systemctl restart "$1"`, newBinary, k3s.Service(n)); err != nil {
		return err
	}
	return k3s.Wait(ctx, n)
}

func (b *Bench) upgradeByBelay(ctx context.Context) (firstStop time.Time, err error) {
	r, err := b.Belay.Run(ctx, "upgrade", "--to", b.To, "--soak", soak, "--yes")
	if err != nil || r.Code != 0 {
		return firstStop, errors.Join(err, errors.New(r.String()))
	}
	journal, err := b.Belay.Journal(ctx, r.Report.Run)
	first := slices.IndexFunc(journal, func(r belay.Record) bool { return strings.HasSuffix(r.Step, ".stop") })
	if first < 0 {
		return firstStop, errors.Join(err, errors.New("the journal has no stop"))
	}
	b.Progress(timesOfSteps(journal[first:]))
	return journal[first].At, nil
}

// timesOfSteps says where the time goes. Steps of several nodes may overlap.
func timesOfSteps(journal belay.Journal) string {
	begun, sums := map[string]time.Time{}, map[string]time.Duration{}
	for _, r := range journal {
		if r.Event == "intent" {
			begun[r.Step] = r.At
		} else if at, known := begun[r.Step]; known && r.Event == "outcome" {
			_, kind, _ := strings.Cut(r.Step, ".")
			sums[kind] += r.At.Sub(at).Round(10 * time.Millisecond)
		}
	}
	return fmt.Sprint("steps since the first stop, summed over all nodes: ", sums)
}

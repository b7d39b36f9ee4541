package rollout

import (
	"context"
	"errors"
	"fmt"

	"belay.dev/lab/e2e/k3s"
)

// WavesHead begins the table to which MeasureWaves adds a row.
const WavesHead = "| agents | total time | CPU time of `belay` | its peak memory | nodes down at once |\n|---|---|---|---|---|\n"

// MeasureWaves lets Belay upgrade the cluster with its usual soak.
func (b *Bench) MeasureWaves(ctx context.Context) (row string, err error) {
	if err := b.reset(ctx); err != nil {
		return "", err
	}
	// A released commit is measured too.
	if err := k3s.ResetIptablesLinks(ctx, b.nodes()); err != nil {
		return "", err
	}
	stop := k3s.WatchAbsence(b.nodes())
	r, err := b.Belay.Run(ctx, "upgrade", "--to", b.To, "--yes")
	away := stop().Most
	if err == nil && r.Code != 0 {
		err = errors.New(r.String())
	}
	return fmt.Sprintf("| %d | %.0f s | %.1f s | %d MB | %d |\n", len(b.Agents), r.Took.Seconds(), r.Processor.Seconds(), r.PeakMB, away), err
}

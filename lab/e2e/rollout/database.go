package rollout

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/release"
)

// DatabaseHead begins the table to which MeasureBackup adds a row.
const DatabaseHead = "| database | rows | size of the backup | time | peak memory of `belay`, helper and client together |\n|---|---|---|---|---|\n"

// mostMB is what a backup may need.
const mostMB = 200

// sumOfPeaks prints the highest sum of the peaks of the programs, in KiB, when the file /root/done comes.
const sumOfPeaks = `most=0
	until [ -e /root/done ]; do
		sum=$(for pid in $(pgrep -x 'belay|belay-helper|psql|mariadb'); do cat /proc/$pid/status; done 2>/dev/null | awk '/^VmHWM/ {sum += $2} END {print sum + 0}')
		[ "$sum" -le "$most" ] || most=$sum
		sleep 0.1
	done
	echo "$most"`

// MeasureBackup has Belay back up one server whose database has so many more rows.
func MeasureBackup(ctx context.Context, l *lab.Lab, tag string, datastore k3s.Datastore, rows int) (row string, err error) {
	opt := lab.Options{Datastore: datastore, DiskMB: 8000}
	n, err := l.Up(ctx, "n1", opt)
	if err != nil {
		return "", err
	}
	if _, _, err := l.StartCluster(ctx, n, release.Default(), tag, opt); err != nil {
		return "", err
	}
	database, err := n.Sibling(k3s.DatabaseNode)
	if err != nil {
		return "", err
	}
	// A kine that runs would read each new row.
	if err := errors.Join(k3s.Stop(ctx, n), datastore.AddRows(ctx, database, rows), k3s.Start(ctx, n)); err != nil {
		return "", err
	}
	b, err := belay.Install(ctx, n)
	if err != nil {
		return "", err
	}
	peaks := make(chan string, 1)
	go func() {
		out, _ := n.Must(ctx, "sh", "-c", sumOfPeaks) // without a number, the bench fails below
		peaks <- strings.TrimSpace(out)
	}()
	r, err := b.Run(ctx, "backup")
	if err == nil && r.Code != 0 {
		err = errors.New(r.String())
	}
	size, sized := n.Must(ctx, "sh", "-c", "touch /root/done; du -B1000000 "+belay.NodeState+"/backups/*/datastore/state.db | cut -f1")
	if err = errors.Join(err, sized); err != nil {
		return "", err
	}
	peak, err := strconv.Atoi(<-peaks)
	if peak = peak * 1024 / 1_000_000; err == nil && (peak == 0 || peak > mostMB) {
		err = fmt.Errorf("the backup has needed %d MB, and may need %d", peak, mostMB)
	}
	return fmt.Sprintf("| %s | %d | %s MB | %.0f s | %d MB |\n", datastore, rows, strings.TrimSpace(size), r.Took.Seconds(), peak), err
}

package tests

import (
	"context"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/neighbour"
)

// runBeside runs Belay, and lets the neighbour act from the moment that the run holds the node. The report that it returns
// lacks the neighbour's routes.
func (x *box) runBeside(n *neighbour.Neighbour, code int, args ...string) belay.Result {
	x.t.Helper()
	if err := n.Prepare(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(x.t.Context())
	done := make(chan int)
	go func() {
		for ctx.Err() == nil {
			if _, err := x.n.Must(ctx, "test", "-e", "/etc/systemd/system/k3s.service.d/50-belay-interlock.conf"); err == nil {
				break
			}
			time.Sleep(500 * time.Millisecond)
		}
		seed, _ := labtest.SampleSeed()
		done <- n.Act(ctx, seed+uint64(code))
	}()
	defer func() {
		stop()
		if <-done == 0 {
			x.t.Error("the neighbour changed nothing during the run")
		}
	}()
	r := x.run(code, args...)
	r.Report.Sites = slices.DeleteFunc(r.Report.Sites, func(s belay.SiteReport) bool { return strings.Contains(s.URL, neighbour.Namespace) })
	return r
}

package belay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// RunUntil runs a coordinator on the host that kills itself right after a record, such as "outcome n2.swap". A kill from outside
// would come after the next step had begun.
func (b *Belay) RunUntil(ctx context.Context, record string, args ...string) (Result, error) {
	return b.RunUntilNth(ctx, 1, record, args...)
}

// RunUntilNth is for a record that comes several times, such as the "end" of each node.
func (b *Belay) RunUntilNth(ctx context.Context, nth int, record string, args ...string) (Result, error) {
	program, err := built("BELAY_CRASH_BIN", "bin/belay-crash")
	if err != nil {
		return Result{}, err
	}
	// A crash point kills all processes of one name, and other tests run belay on this host too.
	name := fmt.Sprintf("belay-%08x", rand.Uint32())
	points := filepath.Join(b.Coordinator.Dir, name)
	order := fmt.Appendf(nil, "%s\t%d\t%s\tafter %s\n", name, nth, name, record)
	link := filepath.Join(points, name)
	err = errors.Join(os.Mkdir(points, 0o700), os.Symlink(program, link), os.WriteFile(filepath.Join(points, "kill"), order, 0o600))
	if err != nil {
		return Result{}, err
	}
	p, err := b.start(ctx, append([]string{link}, args...), []string{"BELAY_CRASH_POINTS=" + points})
	if err != nil {
		return Result{}, err
	}
	return p.Wait()
}

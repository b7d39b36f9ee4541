package busy

import (
	"context"
	"time"

	"belay.dev/lab/e2e/node"
)

// Fill writes until the main file of the server's datastore has this size. Most of it is Events, so the API server
// needs an `event-ttl` that outlasts the benchmark.
func Fill(ctx context.Context, n *node.Node, mb int) error {
	apis, err := connectAll(ctx, n)
	if err != nil {
		return err
	}
	return fill(ctx, n, apis[0], mb)
}

// Writer is a client that writes to all servers in turn.
type Writer struct{ load *load }

// StartWriter writes so many times a second. Every fifth write makes an object.
func StartWriter(ctx context.Context, rate int, servers ...*node.Node) (Writer, error) {
	apis, err := connectAll(ctx, servers...)
	if err != nil {
		return Writer{}, err
	}
	l, err := startLoad(ctx, apis, rate, 5)
	return Writer{l}, err
}

// Stop ends the writes. It may be called again.
func (w Writer) Stop() { w.load.stop() }

// Lost stops, and counts the objects that a server has confirmed and those of them that are gone.
func (w Writer) Lost(ctx context.Context) (gone, made int, err error) { return w.load.lost(ctx) }

// WatchHelper returns a function that ends the watch, and tells the peak memory of Belay's helper in MB. The helper lives as long
// as a run, so it is looked at rarely.
func WatchHelper(n *node.Node) (stop func() int) {
	var kb peaks
	end := kb.watch([]*node.Node{n}, 250*time.Millisecond)
	return func() int { end(); return kb.helper >> 10 }
}

func connectAll(ctx context.Context, servers ...*node.Node) ([]api, error) {
	apis := make([]api, len(servers))
	for i, n := range servers {
		var err error
		if apis[i], err = connect(ctx, n); err != nil {
			return nil, err
		}
	}
	return apis, apis[0].ensure(ctx, "/api/v1/namespaces", namespace)
}

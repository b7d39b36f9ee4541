package oracle

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// WatchGaps asks each server ten times a second until it is told to stop, and
// then says how long one of them did not answer at most.
func WatchGaps(ctx context.Context, servers []*Cluster) (stop func() time.Duration, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	longest := make([]time.Duration, len(servers))
	for i, server := range servers {
		client, err := server.direct(patience)
		if err != nil {
			cancel()
			return nil, err
		}
		asking.Go(func() {
			tick := time.NewTicker(interval)
			defer tick.Stop()
			answered := time.Now()
			for {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
				}
				response, err := client.Get(server.config.Host + "/api/v1/namespaces/default")
				if err != nil {
					client.CloseIdleConnections()
					continue
				}
				response.Body.Close()
				if response.StatusCode == http.StatusOK {
					longest[i] = max(longest[i], time.Since(answered))
					answered = time.Now()
				}
			}
		})
	}
	return func() time.Duration {
		cancel()
		asking.Wait()
		var most time.Duration
		for _, gap := range longest {
			most = max(most, gap)
		}
		return most
	}, nil
}

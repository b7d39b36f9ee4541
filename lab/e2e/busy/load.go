package busy

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// writers is how many writes can be under way. If all are, the rate falls.
const writers = 12

// load writes to all servers in turn.
type load struct {
	servers           []api
	confirmed, failed atomic.Int64
	created           sync.Map
	stop              func()
	// createEach says which writes make an object. The others change one, as leases and controllers do.
	createEach int
}

func startLoad(ctx context.Context, servers []api, rate, createEach int) (*load, error) {
	own := func(writer int) string { return fmt.Sprint("status-", writer) }
	for writer := range writers {
		if err := servers[0].ensure(ctx, configMaps, own(writer)); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	l := &load{servers: servers, createEach: createEach, stop: func() { cancel(); running.Wait() }}
	due := make(chan int, rate)
	running.Go(func() { pace(ctx, rate, due) })
	for writer := range writers {
		running.Go(func() {
			for number := range due {
				l.write(ctx, number, own(writer))
			}
		})
	}
	return l, nil
}

// pace goes by the clock, because a busy machine skips ticks. It drops the writes for which the channel has no room.
func pace(ctx context.Context, rate int, due chan<- int) {
	defer close(due)
	begin := time.Now()
	for number := 0; rate > 0 && ctx.Err() == nil; number++ {
		time.Sleep(time.Until(begin.Add(time.Duration(number) * time.Second / time.Duration(rate))))
		select {
		case due <- number:
		default:
		}
	}
}

func (l *load) write(ctx context.Context, number int, own string) {
	method, path, name := http.MethodPut, configMaps+"/"+own, own
	if number%l.createEach == 0 {
		method, path, name = http.MethodPost, configMaps, fmt.Sprintf("order-%d-%d", time.Now().Unix(), number)
	}
	for try := range l.servers {
		if l.servers[(number+try)%len(l.servers)].write(ctx, method, path, object{metadata{Name: name}, text(256)}) == nil {
			l.confirmed.Add(1)
			if name != own {
				l.created.Store(name, true)
			}
			return
		}
	}
	l.failed.Add(1)
}

// meter returns a function that tells what was written from now on.
func (l *load) meter() func() string {
	begin, confirmed, failed := time.Now(), l.confirmed.Load(), l.failed.Load()
	return func() string {
		rate := float64(l.confirmed.Load()-confirmed) / time.Since(begin).Seconds()
		return fmt.Sprintf("%.0f writes a second confirmed, %d writes failed", rate, l.failed.Load()-failed)
	}
}

// lost ends the load, and counts the objects that it has made and those of them that are gone.
func (l *load) lost(ctx context.Context) (gone, made int, err error) {
	l.stop()
	there, err := l.servers[0].names(ctx, configMaps)
	for name := range l.created.Range {
		made++
		if !there[name.(string)] {
			gone++
		}
	}
	return gone, made, err
}

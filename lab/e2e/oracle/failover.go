package oracle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// rate is how often the client with several servers asks: reads and writes in turn.
	rate = 50 * time.Millisecond
	// quickRequests have that rate in every case.
	quickRequests = 200
	// answerLimit is how long it goes from server to server for one answer.
	answerLimit = 10 * time.Second
	// tryLimit is how long it waits for one of them.
	tryLimit = 2 * time.Second
	// between is its pause when all of them failed.
	between = 50 * time.Millisecond
	// maxPending limits the requests that wait for an answer. Each retry costs the server a TLS handshake, so without a limit
	// one slow moment becomes an overload from which the servers cannot recover.
	maxPending = 8
)

// Served is what a client with several servers was told.
type Served struct {
	Reads, Writes int
	// Failed is how many of them no server answered in time.
	Failed int
	// Lost is how many acknowledged writes were not there at the end.
	Lost int
	// Slowest is the longest time until an answer.
	Slowest time.Duration
	// Troubles are when requests began that failed.
	Troubles []time.Time
}

func (s Served) String() string {
	return fmt.Sprintf("%d reads and %d writes, %d failed, %d lost, the slowest took %s",
		s.Reads, s.Writes, s.Failed, s.Lost, s.Slowest.Round(10*time.Millisecond))
}

// Failover is a client that knows all servers, and asks the next one when one
// does not answer.
type Failover struct {
	hosts   []string
	clients []*http.Client
	cancel  context.CancelFunc
	asking  sync.WaitGroup
	pending atomic.Int32

	mu     sync.Mutex
	first  int // the server that answered last
	served Served
	wrote  map[string]bool
}

// StartFailover asks 20 times a second until Stop.
func StartFailover(ctx context.Context, servers []*Cluster) (*Failover, error) {
	f := &Failover{wrote: map[string]bool{}}
	for _, server := range servers {
		client, err := server.direct(tryLimit)
		if err != nil {
			return nil, err
		}
		client.Transport.(*http.Transport).MaxIdleConnsPerHost = maxPending
		f.hosts, f.clients = append(f.hosts, server.config.Host), append(f.clients, client)
	}
	ctx, f.cancel = context.WithCancel(ctx)
	f.asking.Go(func() {
		tick := time.NewTicker(rate)
		defer tick.Stop()
		for number := 1; ; number++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f.start(number)
				if number == quickRequests && servers[0].SharesProcessors {
					tick.Reset(slowInterval)
				}
			}
		}
	})
	return f, nil
}

// start sends a request in the background, unless too many are pending. An outage still fails those that are.
func (f *Failover) start(number int) {
	if f.pending.Load() >= maxPending {
		return
	}
	f.pending.Add(1)
	f.asking.Go(func() {
		defer f.pending.Add(-1)
		f.request(number)
	})
}

const steadyWrites = "/api/v1/namespaces/default/configmaps"

// request is a read or a write. Each write makes an object of its own, so it can be repeated.
func (f *Failover) request(number int) {
	begin := time.Now()
	// An object of an earlier client must not pass for the answer to this write.
	name := fmt.Sprintf("steady-%d-%06d", begin.UnixMilli(), number)
	isWrite := number%2 == 0
	var err error
	if isWrite {
		_, err = f.ask(http.MethodPost, steadyWrites, map[string]any{
			"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]any{"name": name, "labels": map[string]any{"by": "steady"}},
		})
	} else {
		_, err = f.ask(http.MethodGet, "/api/v1/namespaces/default", nil)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case err != nil:
		f.served.Failed++
		f.served.Troubles = append(f.served.Troubles, begin)
	case isWrite:
		f.served.Writes++
		f.wrote[name] = true
	default:
		f.served.Reads++
	}
	f.served.Slowest = max(f.served.Slowest, time.Since(begin))
}

// ask goes from server to server until one has an answer. "It exists already" is
// one: an earlier try, whose answer was lost, has made the object.
func (f *Failover) ask(method, path string, body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	first := f.first
	f.mu.Unlock()
	end := time.Now().Add(answerLimit)
	var errs []error
	for try := 0; time.Now().Before(end); try++ {
		at := (first + try) % len(f.hosts)
		answer, code, err := f.send(at, method, path, text)
		if err == nil && (code < 300 || code == http.StatusConflict) {
			f.mu.Lock()
			f.first = at
			f.mu.Unlock()
			return answer, nil
		}
		errs = append(errs, fmt.Errorf("%s: %d %w", f.hosts[at], code, err))
		if at == (first+len(f.hosts)-1)%len(f.hosts) {
			time.Sleep(between)
		}
	}
	return nil, errors.Join(errs...)
}

func (f *Failover) send(at int, method, path string, body []byte) ([]byte, int, error) {
	request, err := http.NewRequest(method, f.hosts[at]+path, bytes.NewReader(body))
	if err != nil {
		return nil, 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := f.clients[at].Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return answer, response.StatusCode, err
}

// Stop waits for the last answers, and looks for every write that was acknowledged.
func (f *Failover) Stop() (Served, error) {
	f.cancel()
	f.asking.Wait()
	answer, err := f.ask(http.MethodGet, steadyWrites+"?labelSelector=by%3Dsteady", nil)
	if err != nil {
		return f.served, err
	}
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	if err := json.Unmarshal(answer, &list); err != nil {
		return f.served, err
	}
	for _, item := range list.Items {
		delete(f.wrote, item.Metadata.Name)
	}
	f.served.Lost = len(f.wrote)
	return f.served, nil
}

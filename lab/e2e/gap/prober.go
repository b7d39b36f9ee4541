// Package gap has the instruments of the benchmarks: a client that measures
// downtime, statistics, and the files and tables of results.
package gap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	// Every is how often the prober asks: finer than the 10 Hz of Belay's own.
	Every = 50 * time.Millisecond
	// patience is for one answer. Shots overlap, so a server that accepts and
	// says nothing costs no resolution.
	patience = 2 * time.Second
	// limit is how long StartClient's requests wait, to tell a late response from a lost one.
	limit = 30 * time.Second
)

// ErrLate is the cause of a failed request that got a good response after the client's timeout: a node was busy, or TCP
// had to send a packet again.
var ErrLate = errors.New("the response came late")

// Shot is one question to the API and whether it was answered.
type Shot struct {
	Start, End time.Time
	OK         bool
	// Err says why it failed.
	Err error
}

// Prober sends requests until it is stopped.
type Prober struct {
	ask func(context.Context) error
	// timeout is the time after which a request has failed.
	timeout time.Duration
	mu      sync.Mutex
	shots   []Shot
	cancel  context.CancelFunc
	flying  sync.WaitGroup
}

// StartProber probes the server of an administrator's kubeconfig. With several, a request goes on to the next server if one
// does not answer. Each request has a connection of its own, and reads an object: an answer needs API, authorisation and datastore.
func StartProber(ctx context.Context, kubeconfigs ...[]byte) (*Prober, error) {
	var servers []func(context.Context) error
	for _, kubeconfig := range kubeconfigs {
		config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
		if err != nil {
			return nil, fmt.Errorf("kubeconfig: %w", err)
		}
		tlsConfig, err := rest.TLSConfigFor(config)
		if err != nil {
			return nil, err
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}, Timeout: patience}
		servers = append(servers, get(client, config.Host+"/api/v1/namespaces/kube-system"))
	}
	var last atomic.Int64
	return start(ctx, patience*time.Duration(len(servers)), func(ctx context.Context) (err error) {
		first := int(last.Load())
		for try := range servers {
			at := (first + try) % len(servers)
			if err = servers[at](ctx); err == nil {
				last.Store(int64(at))
				break
			}
		}
		return err
	}), nil
}

// StartClient requests the URLs in turn, and never repeats a request that fails.
func StartClient(ctx context.Context, urls ...string) *Prober {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: limit}
	var sent atomic.Int64
	return start(ctx, patience, func(ctx context.Context) error {
		begin := time.Now()
		err := get(client, urls[int(sent.Add(1))%len(urls)])(ctx)
		if err == nil && time.Since(begin) > patience {
			return ErrLate
		}
		return err
	})
}

func get(client *http.Client, url string) func(context.Context) error {
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, response.Status)
		}
		_, err = io.Copy(io.Discard, response.Body)
		return err
	}
}

func start(ctx context.Context, timeout time.Duration, ask func(context.Context) error) *Prober {
	ctx, cancel := context.WithCancel(ctx)
	p := &Prober{ask: ask, timeout: timeout, cancel: cancel}
	p.flying.Add(1)
	go func() {
		defer p.flying.Done()
		tick := time.NewTicker(Every)
		defer tick.Stop()
		for {
			p.flying.Go(func() { p.shoot(ctx) })
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	}()
	return p
}

func (p *Prober) shoot(ctx context.Context) {
	s := Shot{Start: time.Now()}
	s.Err = p.ask(ctx)
	s.OK, s.End = s.Err == nil, time.Now()
	if ctx.Err() != nil && !s.OK && s.End.Sub(s.Start) < p.timeout {
		return // we hung up, not the server
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shots = append(p.shots, s)
}

// Calm tells whether the last n shots that were begun were all answered.
func (p *Prober) Calm(n int) bool {
	shots := p.Shots()
	return len(shots) >= n && !slices.ContainsFunc(shots[len(shots)-n:], func(s Shot) bool { return !s.OK })
}

// WaitUntilCalm returns when the requests of one second have all succeeded.
func (p *Prober) WaitUntilCalm(ctx context.Context) error {
	for !p.Calm(int(time.Second / Every)) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waited for a second without a failed request: %w", ctx.Err())
		case <-time.After(Every):
		}
	}
	return nil
}

// Shots are those that ended, in the order in which they were begun.
func (p *Prober) Shots() []Shot {
	p.mu.Lock()
	defer p.mu.Unlock()
	shots := slices.Clone(p.shots)
	slices.SortFunc(shots, func(a, b Shot) int { return a.Start.Compare(b.Start) })
	return shots
}

// Stop ends the asking and gives all shots.
func (p *Prober) Stop() []Shot {
	p.cancel()
	p.flying.Wait()
	return p.Shots()
}

// Outage is a time without a response.
type Outage struct {
	Start  time.Time
	Length time.Duration
}

// Outages are the times without an answer, each from the begin of the last
// shot that was answered before a failed one to the end of the next that was:
// never shorter than what a client saw. Those that overlap are one. One that
// the shots do not enclose is an error, because its length is not known.
func Outages(shots []Shot) ([]Outage, error) {
	var outages []Outage
	var before *Shot
	var lastEnd time.Time
	failed := false
	for i := range shots {
		switch s := &shots[i]; {
		case !s.OK && before == nil:
			return nil, fmt.Errorf("the API did not answer before it was begun")
		case !s.OK:
			failed = true
		case failed:
			if before.Start.Before(lastEnd) {
				outages[len(outages)-1].Length += max(0, s.End.Sub(lastEnd))
			} else {
				outages = append(outages, Outage{before.Start, s.End.Sub(before.Start)})
			}
			if s.End.After(lastEnd) {
				lastEnd = s.End
			}
			failed, before = false, s
		default:
			before = s
		}
	}
	if failed {
		return nil, fmt.Errorf("the API was still away at the end")
	}
	return outages, nil
}

// Failures counts the failed requests, and the time from each of them to the next request. Unlike Outages, it takes a
// downtime that has not ended.
func Failures(shots []Shot) (failed int, downtime time.Duration) {
	for i, s := range shots {
		if !s.OK {
			failed++
			if i+1 < len(shots) {
				downtime += shots[i+1].Start.Sub(s.Start)
			}
		}
	}
	return failed, downtime
}

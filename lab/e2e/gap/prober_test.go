package gap

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func shots(pattern string) []Shot {
	var list []Shot
	at := time.Unix(0, 0)
	for _, c := range pattern {
		list = append(list, Shot{Start: at, End: at.Add(10 * time.Millisecond), OK: c == '+'})
		at = at.Add(100 * time.Millisecond)
	}
	return list
}

func TestOutagesReachFromTheLastAnswerToTheNext(t *testing.T) {
	const ms = time.Millisecond
	at := time.UnixMilli
	for pattern, want := range map[string][]Outage{
		"":           nil,
		"+++":        nil,
		"++---++":    {{at(100), 410 * ms}},
		"+-++--+":    {{at(0), 210 * ms}, {at(300), 310 * ms}},
		"+-+--+":     {{at(0), 510 * ms}},
		"+--++++-++": {{at(0), 310 * ms}, {at(600), 210 * ms}},
	} {
		got, err := Outages(shots(pattern))
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %v, %v; want %v", pattern, got, err, want)
		}
	}
	for _, open := range []string{"-+", "++--"} {
		if got, err := Outages(shots(open)); err == nil {
			t.Errorf("%q has no length, and got %v", open, got)
		}
	}
}

func TestOutagesThatOverlapCountOnce(t *testing.T) {
	// A starting server answers its queue at one moment, and some of the oldest requests have just timed out.
	queued := shots("+-+-+-+")
	for i := range queued[1:] {
		queued[i+1].End = queued[0].Start.Add(2500 * time.Millisecond)
	}
	if got, err := Outages(queued); err != nil || !slices.Equal(got, []Outage{{queued[0].Start, 2500 * time.Millisecond}}) {
		t.Error(got, err)
	}
}

func TestProberSeesAServerGoAndComeBack(t *testing.T) {
	var down atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	p := StartClient(t.Context(), server.URL)
	until(t, "answers", func() bool { return p.Calm(3) })
	down.Store(true)
	until(t, "a failure", func() bool { return !p.Calm(1) })
	down.Store(false)
	until(t, "answers again", func() bool { return p.Calm(3) })
	if outages, err := Outages(p.Stop()); err != nil || len(outages) != 1 {
		t.Errorf("one outage was made, seen: %v, %v", outages, err)
	}
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(Every) {
		if time.Now().After(end) {
			t.Fatalf("waited for %s", what)
		}
	}
}

func TestFailuresCountADowntimeThatHasNotEnded(t *testing.T) {
	var shots []Shot
	for i, ok := range []bool{true, false, true, false, false, false} {
		shots = append(shots, Shot{Start: time.Unix(int64(i), 0), OK: ok})
	}
	if failed, downtime := Failures(shots); failed != 4 || downtime != 3*time.Second {
		t.Errorf("%d failed in %s", failed, downtime)
	}
}

func TestALateResponseFailsWithItsOwnCause(t *testing.T) {
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch received.Add(1) {
		case 1:
			time.Sleep(patience + Every) // The server is slow.
		case 2:
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	defer server.Close()
	p := StartClient(t.Context(), server.URL)
	has := func(cause string) bool {
		return slices.ContainsFunc(p.Shots(), func(s Shot) bool { return !s.OK && s.Err.Error() == cause })
	}
	until(t, "the late response", func() bool { return has(ErrLate.Error()) })
	p.Stop()
	if !has(server.URL + ": 502 Bad Gateway") {
		t.Error(p.Shots())
	}
}

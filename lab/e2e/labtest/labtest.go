// Package labtest gives tests labs that go away by themselves and prove it.
package labtest

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// The releases that the tests upgrade from and to. With BELAY_LAB_RELEASES the
// folder's own tags can be named in the environment.
var (
	From = tag("BELAY_LAB_FROM", "v1.35.4+k3s1")
	To   = tag("BELAY_LAB_TO", "v1.36.3+k3s1")
	// Next is the release that follows To.
	Next = tag("BELAY_LAB_NEXT", "v1.36.3+k3s2")
	// Unknown is a later patch of To that Belay's tables lack.
	Unknown = tag("BELAY_LAB_UNKNOWN", "v1.36.40+k3s1")
)

func tag(name, fallback string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return fallback
}

// labs counts those of this process. Its lock is never given back after a signal, so that no new one is made.
var labs struct {
	sync.Mutex
	made int
}

func labName(number int) string { return fmt.Sprintf("t%dn%d", os.Getpid(), number) }

// RemoveLabsAtSignal keeps Ctrl-C and SIGTERM from leaving the nodes of the tests running.
func RemoveLabsAtSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		fmt.Println("\nINTERRUPTED: what fails from here on has lost its nodes")
		labs.Lock()
		for number := 1; number <= labs.made; number++ {
			if err := lab.Remove(context.Background(), labName(number)); err != nil {
				fmt.Fprintf(os.Stderr, "%v; run: ./dev lab down --all\n", err)
			}
		}
		os.Exit(130)
	}()
}

// Lab makes a lab of its own for a test. At the end it goes, and the test
// fails if anything of it is left on the host.
func Lab(t testing.TB) *lab.Lab {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a lab needs root")
	}
	labs.Lock()
	labs.made++
	name := labName(labs.made)
	l, err := lab.Open(t.Context(), name)
	labs.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	l.Progress = func(line string) { t.Log(line) }
	TellFailure(t)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if t.Failed() && os.Getenv("BELAY_LAB_KEEP") != "" {
			t.Logf("kept for a look: ./dev lab status; ./dev lab sh %s/NODE; ./dev lab down --lab %s", name, name)
			return
		}
		if err := l.Down(ctx); err != nil {
			t.Errorf("down: %v", err)
		}
		NothingLeft(t, name)
	})
	return l
}

// TellFailure names a failed row at its end. Go does that only when the whole test ends, which an interrupted one never does.
func TellFailure(t testing.TB) {
	t.Cleanup(func() {
		if t.Failed() {
			fmt.Println("FAILED", t.Name())
		}
	})
}

// NothingLeft fails the test if the host still shows anything of the lab.
func NothingLeft(t testing.TB, labName string) {
	t.Helper()
	left, err := lab.Leftovers()
	if err != nil {
		t.Error(err)
	}
	for _, x := range left {
		if strings.Contains(x.Name+x.Detail, labName) {
			t.Errorf("left over: %s", x)
		}
	}
}

// Node makes and boots a node in a lab of its own.
func Node(t testing.TB, opt lab.Options) *node.Node {
	t.Helper()
	n, err := Lab(t).Up(t.Context(), "n1", opt)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// K3s makes a node with a release of K3s over the datastore of opt, READY and
// Ready, and opt.Agents agents of it.
func K3s(t testing.TB, tag string, opt lab.Options) *node.Node {
	t.Helper()
	server, _ := Cluster(t, tag, opt)
	return server
}

// Cluster is K3s for a test that wants the agents as well.
func Cluster(t testing.TB, tag string, opt lab.Options) (server *node.Node, agents []*node.Node) {
	t.Helper()
	servers, agents := Servers(t, tag, opt)
	return servers[0], agents
}

// Servers is K3s for a test that wants all of its servers.
func Servers(t testing.TB, tag string, opt lab.Options) (servers, agents []*node.Node) {
	t.Helper()
	if _, err := release.Default().Binary(tag); err != nil {
		t.Fatal(err)
	}
	l := Lab(t)
	server, err := l.Up(t.Context(), "n1", opt)
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if servers, agents, err = l.StartCluster(t.Context(), server, release.Default(), tag, opt); err != nil {
		t.Fatal(err)
	}
	t.Logf("K3s %s with %s is up after %s; servers: %d, agents: %d", tag, opt.Datastore,
		time.Since(begin).Round(100*time.Millisecond), len(servers), len(agents))
	return servers, agents
}

// Must runs a command in a node that has to succeed and returns its output
// without blanks at the ends.
func Must(t testing.TB, n *node.Node, args ...string) string {
	t.Helper()
	out, err := n.Must(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// Number is Must for a command that prints one.
func Number(t testing.TB, n *node.Node, args ...string) int {
	t.Helper()
	v, err := strconv.Atoi(Must(t, n, args...))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Until polls a condition of a test.
func Until(t testing.TB, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	end := time.Now().Add(limit)
	for asked := time.Now(); !ok(); asked = time.Now() {
		if time.Now().After(end) || t.Context().Err() != nil {
			t.Fatalf("waited %s for %s", limit, what)
		}
		// A question that starts kubectl must not take the processor from what it waits for.
		time.Sleep(min(max(8*time.Since(asked), 100*time.Millisecond), time.Second))
	}
}

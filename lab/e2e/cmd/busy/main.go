// Command busy checks, rehearses and upgrades clusters that are large and busy. `./dev bench busy` runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/busy"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

const labName = "busy"

var (
	mb        = flag.Int("mb", 500, "size to which the datastore is filled")
	rate      = flag.Int("rate", 100, "writes in a second")
	checks    = flag.Int("checks", 100, "how often belay check runs")
	parts     = flag.String("parts", strings.Join(busy.Parts, ","), "what is measured")
	soak      = flag.Duration("soak", 20*time.Second, "of the rehearsal and the upgrade")
	datastore = flag.String("datastore", "both", "sqlite (one server), etcd (three) or both; not for --lab")
	from      = flag.String("from", labtest.From, "release that is installed; not for --lab")
	to        = flag.String("to", labtest.To, "release to upgrade to")
	mirror    = flag.String("mirror", "", "address from which the nodes get it (default: the lab's releases)")
	programs  = flag.String("programs", "", "directory with belay and belay-helper (default: the optimised build)")
	without   = flag.String("without", "", "nodes that the checks leave out, between spaces, to time one node alone")
	given     = flag.String("lab", "", "use this lab, whose n1 is a server that runs; it stays, filled and upgraded")
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	flag.Parse()
	kinds := map[string][]k3s.Datastore{"sqlite": {k3s.SQLite}, "etcd": {k3s.Etcd}, "both": {k3s.SQLite, k3s.Etcd}}[*datastore]
	isUnknown := func(part string) bool { return !slices.Contains(busy.Parts, part) }
	if flag.NArg() > 0 || kinds == nil || *checks < 1 || *rate < 0 || slices.ContainsFunc(strings.Split(*parts, ","), isUnknown) {
		flag.Usage()
		os.Exit(2)
	}
	if *programs != "" {
		os.Setenv("BELAY_BIN", filepath.Join(*programs, "belay"))
		os.Setenv("BELAY_HELPER", filepath.Join(*programs, "belay-helper"))
	}
	_, _, err := belay.Built()
	switch {
	case err != nil:
	case *given != "":
		err = inGivenLab(ctx)
	default:
		for _, kind := range kinds {
			err = errors.Join(err, inOwnLab(ctx, kind))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "busy:", err)
		os.Exit(1)
	}
}

func inGivenLab(ctx context.Context) error {
	first, err := lab.Find(*given + "/n1")
	if err != nil {
		return err
	}
	l, err := lab.Open(ctx, *given)
	if err != nil {
		return err
	}
	return measure(ctx, l, first)
}

func inOwnLab(ctx context.Context, kind k3s.Datastore) (err error) {
	if err := lab.Remove(ctx, labName); err != nil { // of a run that was killed
		return err
	}
	l, err := lab.Open(ctx, labName)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Down(context.WithoutCancel(ctx))) }()
	opt := lab.Options{Datastore: kind}
	if kind == k3s.Etcd {
		opt.Servers = 3
	}
	first, err := l.Up(ctx, "n1", opt)
	if err != nil {
		return err
	}
	if _, _, err := l.StartCluster(ctx, first, release.Default(), *from, opt); err != nil {
		return err
	}
	return measure(ctx, l, first)
}

func measure(ctx context.Context, l *lab.Lab, first *node.Node) error {
	nodes, err := l.Nodes()
	if err != nil {
		return err
	}
	// On all nodes, so that no check spends its time on sending the helper.
	for _, n := range nodes {
		if _, err := belay.Install(ctx, n); err != nil {
			return err
		}
	}
	b := &belay.Belay{Node: first, Mirror: *mirror}
	if err := b.Meet(ctx, nodes...); err != nil {
		return err
	}
	if b.Mirror == "" {
		if err := b.Offer(ctx, release.Default()); err != nil {
			return err
		}
	}
	bench := busy.Bench{
		Belay: b, Nodes: nodes, To: *to, MB: *mb, Rate: *rate, Checks: *checks, Soak: *soak, Parts: strings.Split(*parts, ","),
		Without: strings.Fields(*without),
	}
	return bench.Measure(ctx)
}

// Package busy measures Belay on a cluster whose datastore is large and gets many writes.
package busy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/node"
)

// What a check may take on a node.
const (
	limitSeconds = 5
	limitMB      = 200
)

// Parts are what can be measured, in this order.
var Parts = []string{"checks", "token", "rehearsal", "upgrade"}

// Bench is one cluster. Belay runs on one of its servers.
type Bench struct {
	Belay *belay.Belay
	Nodes []*node.Node
	To    string
	// MB is the size of the datastore, and Rate the writes in a second.
	MB, Rate, Checks int
	Soak             time.Duration
	Parts            []string
	// Without names the nodes that the checks leave out.
	Without []string

	servers []*node.Node
}

func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, "· "+format+"\n", args...) }

// Measure prints its results. It goes on after a part that has failed, and returns all that did.
func (b *Bench) Measure(ctx context.Context) error {
	writes, err := b.makeBusy(ctx)
	if err != nil {
		return err
	}
	defer writes.stop()
	var failed []error
	for i, part := range []func(context.Context) error{b.checks, b.wrongToken, b.rehearsal, b.upgrade} {
		if !slices.Contains(b.Parts, Parts[i]) || ctx.Err() != nil {
			continue
		}
		written := writes.meter()
		if err := part(ctx); err != nil {
			fmt.Printf("%s: FAILED: %v\n", Parts[i], err)
			failed = append(failed, fmt.Errorf("the part %q has failed", Parts[i]))
		}
		fmt.Printf("  meanwhile: %s\n", written())
	}
	gone, made, err := writes.lost(ctx)
	if err == nil {
		fmt.Printf("lost: %d of %d new objects\n", gone, made)
		if gone > 0 || made == 0 && b.Rate > 0 {
			err = errors.New("writes were lost, or none was confirmed")
		}
	}
	return errors.Join(append(failed, err)...)
}

func (b *Bench) makeBusy(ctx context.Context) (*load, error) {
	var apis []api
	for _, n := range b.Nodes {
		if _, _, err := stored(n); err != nil {
			continue // an agent
		}
		a, err := connect(ctx, n)
		if err != nil {
			return nil, err
		}
		b.servers, apis = append(b.servers, n), append(apis, a)
	}
	if len(apis) == 0 {
		return nil, errors.New("no node runs K3s with SQLite or embedded etcd")
	}
	if err := apis[0].ensure(ctx, "/api/v1/namespaces", namespace); err != nil {
		return nil, err
	}
	if err := fill(ctx, b.servers[0], apis[0], b.MB); err != nil {
		return nil, err
	}
	kind, mb, err := stored(b.servers[0])
	if err != nil {
		return nil, err
	}
	from, err := b.versions(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Printf("%s of %d MB; servers: %d, agents: %d; %s → %s; %d writes a second asked for; %s\n",
		kind, mb, len(apis), len(b.Nodes)-len(apis), from, b.To, b.Rate, gap.Machine())
	return startLoad(ctx, apis, b.Rate, 50)
}

// versions names those of the kubelets, each once.
func (b *Bench) versions(ctx context.Context) (string, error) {
	all, err := k3s.Kubectl(ctx, b.Belay.Node, "get", "nodes", "-o", "jsonpath={.items[*].status.nodeInfo.kubeletVersion}")
	return strings.Join(slices.Compact(slices.Sorted(strings.FieldsSeq(all))), ", "), err
}

type finding struct {
	Rule, Verdict, Severity string
	Evidence                []string
}

// check also returns the findings of the rules that block, and of those that lack a fact.
func (b *Bench) check(ctx context.Context) (belay.Result, []finding, error) {
	args := []string{"check", "--to", b.To}
	for _, name := range b.Without {
		args = append(args, "--without", name)
	}
	r, err := b.Belay.Run(ctx, args...)
	if err != nil {
		return r, nil, err
	}
	var said struct{ Findings []finding }
	if err := json.Unmarshal([]byte(r.Stdout), &said); err != nil {
		return r, nil, fmt.Errorf("belay check: %w: %.2000s", err, r)
	}
	return r, slices.DeleteFunc(said.Findings, func(f finding) bool { return f.Severity != "block" && f.Verdict == "yes" }), nil
}

func (b *Bench) checks(ctx context.Context) error {
	var seconds []float64
	var kb peaks
	blocked, unsure := 0, 0
	for i := range b.Checks {
		stop := kb.watch(b.Nodes, 10*time.Millisecond)
		r, found, err := b.check(ctx)
		stop()
		if err != nil {
			return err
		}
		seconds = append(seconds, r.Took.Seconds())
		progress("check %d: exit %d after %.1f s %s", i+1, r.Code, r.Took.Seconds(), r.Refusal)
		for _, f := range found {
			progress("  %s (%s): %s %.300q", f.Rule, f.Severity, f.Verdict, f.Evidence)
		}
		if r.Code != 0 {
			blocked++
		}
		if slices.ContainsFunc(found, func(f finding) bool { return f.Verdict != "yes" }) {
			unsure++
		}
	}
	fmt.Printf("checks: %d of %d blocked, %d lacked a fact\n", blocked, b.Checks, unsure)
	fmt.Printf("  time for %d of %d nodes: median %.1f s, slowest %.1f s\n", len(b.Nodes)-len(b.Without), len(b.Nodes), gap.Median(seconds), slices.Max(seconds))
	fmt.Printf("  peak memory: belay %d MB, belay-helper %d MB, together on one node %d MB\n", kb.belay>>10, kb.helper>>10, kb.node>>10)
	switch {
	case kb.belay == 0 || kb.helper == 0:
		return errors.New("the memory of a program was not measured")
	case blocked > 0 || slices.Max(seconds) > limitSeconds || kb.node>>10 > limitMB:
		return fmt.Errorf("none may block, or take more than %d s or %d MB", limitSeconds, limitMB)
	}
	return nil
}

// wrongToken configures one on the last server, for the time of one check.
func (b *Bench) wrongToken(ctx context.Context) (err error) {
	const file = k3s.Config + ".d/wrong-token.yaml"
	n := b.servers[len(b.servers)-1]
	defer func() {
		_, left := n.Must(context.WithoutCancel(ctx), "sh", "-ec", `rm -f "$0"; rmdir --ignore-fail-on-non-empty "${0%/*}"`, file)
		err = errors.Join(err, left)
	}()
	if err := n.PutString(ctx, file, 0o600, "token: of-another-cluster\n"); err != nil {
		return err
	}
	r, found, err := b.check(ctx)
	if err != nil {
		return err
	}
	isFound := func(f finding) bool { return f.Rule == "belay-bootstrap-token-other" && f.Verdict == "yes" }
	if r.Code != 1 || !slices.ContainsFunc(found, isFound) {
		return fmt.Errorf("the wrong one on %s was not found: exit %d %s %v", n.Name, r.Code, r.Refusal, found)
	}
	fmt.Printf("token: the wrong one on %s was found in %.1f s\n", n.Name, r.Took.Seconds())
	return nil
}

func (b *Bench) rehearsal(ctx context.Context) error {
	r, err := b.run(ctx, "rehearse")
	if err != nil {
		return err
	}
	if r.Report.Rehearsal == nil || r.Report.Rehearsal.Outcome != "held" {
		return errors.New(r.Report.Verdict)
	}
	fmt.Printf("rehearsal: passed in %.0f s, with %d objects\n", r.Took.Seconds(), r.Report.Rehearsal.Objects.Stored)
	return nil
}

func (b *Bench) upgrade(ctx context.Context) error {
	r, err := b.run(ctx, "upgrade", "--yes", "--no-follow-up")
	if err != nil {
		return err
	}
	if now, err := b.versions(ctx); err != nil || now != b.To {
		return errors.Join(err, fmt.Errorf("the nodes run %s: %s", now, r.Report.Verdict))
	}
	fmt.Printf("upgrade: %s in %.0f s\n", r.Report.State(), r.Took.Seconds())
	return nil
}

// run demands the exit code 0 and a report.
func (b *Bench) run(ctx context.Context, args ...string) (belay.Result, error) {
	args = append(args, "--to", b.To, "--soak", fmt.Sprintf("%.0fs", b.Soak.Seconds()))
	if strings.HasPrefix(b.Belay.Mirror, "http://") {
		args = append(args, "--allow-plain-http")
	}
	progress("belay %s", strings.Join(args, " "))
	r, err := b.Belay.Run(ctx, args...)
	switch {
	case err != nil:
	case r.Report == nil:
		err = fmt.Errorf("%s\n%.3000s", r.Refusal, r)
	case r.Code != 0:
		err = fmt.Errorf("exit %d after %.0f s: %s", r.Code, r.Took.Seconds(), r.Report.Verdict)
	}
	return r, err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/dns"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// cast is which releases play.
type cast struct {
	releases release.Dir
	from, to string
	// broken is the tag under which a release comes that carries this very
	// release and crashes.
	broken string
}

// bench is the lab's own releases of one minor version, or those in BELAY_LAB_RELEASES, which may lack the third.
func bench() cast {
	c := cast{releases: release.Default(), from: "v1.36.2+k3s1", to: "v1.36.3+k3s1", broken: "v1.36.3+k3s2"}
	if release.Real() {
		c.from = "v1.35.4+k3s1"
	}
	for variable, tag := range map[string]*string{"BELAY_LAB_FROM": &c.from, "BELAY_LAB_TO": &c.to, "BELAY_LAB_BROKEN": &c.broken} {
		if v := os.Getenv(variable); v != "" {
			*tag = v
		}
	}
	if _, err := c.releases.Binary(c.broken); err != nil {
		c.broken = c.to
	}
	return c
}

const workload = `apiVersion: apps/v1
kind: Deployment
metadata: {name: till, namespace: default}
spec:
  replicas: 2
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers: [{name: till, image: "docker.io/rancher/mirrored-pause:3.6", imagePullPolicy: Never}]
`

// act is one upgrade that is shown.
type act struct {
	tag    string
	broken bool
	report string
}

// scene is the server on which the acts play.
type scene struct {
	cast
	n *node.Node
	b *belay.Belay
	// hasDNS is false for real releases without their archive of images.
	hasDNS bool
}

func show(ctx context.Context, l *lab.Lab, c cast) error {
	s, err := setUp(ctx, l, c)
	if err != nil {
		return err
	}
	good := act{tag: c.to, report: "belay-demo-upgrade.html"}
	broken := act{tag: c.broken, broken: true, report: "belay-demo-rollback.html"}
	acts := []act{good, broken}
	if c.broken == c.to {
		// Two releases only: what fails has to come before what succeeds.
		acts = []act{broken, good}
	}
	// The releases stay mounted as long as the server runs.
	mirrors, err := os.MkdirTemp("", "belay-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(mirrors)
	for _, a := range acts {
		if err := s.play(ctx, a, release.Dir(filepath.Join(mirrors, a.report))); err != nil {
			return err
		}
	}
	here, err := os.Getwd()
	fmt.Printf("\nOpen the reports in a browser:\n  %s\n  %s\n", filepath.Join(here, good.report), filepath.Join(here, broken.report))
	return err
}

func setUp(ctx context.Context, l *lab.Lab, c cast) (s scene, err error) {
	say(fmt.Sprintf("starting a test server with K3s %s and a workload", c.from))
	s = scene{cast: c, hasDNS: !release.Real() || c.releases.Images(c.from) != ""}
	// Its own disk keeps the host's out of Belay's question for room.
	if s.n, err = l.Up(ctx, "n1", lab.Options{DiskMB: 8192}); err != nil {
		return s, err
	}
	if err := k3s.Up(ctx, s.n, c.releases, c.from, k3s.Options{AddOns: k3s.AddOns{DNS: s.hasDNS}}); err != nil {
		return s, fmt.Errorf("K3s %s did not come up: %w", c.from, err)
	}
	if err := s.n.PutString(ctx, "/root/workload.yaml", 0o600, workload); err != nil {
		return s, err
	}
	commands := [][]string{{"apply", "-f", "/root/workload.yaml"}, {"rollout", "status", "deployment/till", "--timeout=120s"}}
	if s.hasDNS {
		commands = append(commands, []string{"wait", "-n", "kube-system", "--for=create", "deployment/coredns", "--timeout=120s"},
			[]string{"rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=120s"})
	}
	for _, args := range commands {
		if _, err := k3s.Kubectl(ctx, s.n, args...); err != nil {
			return s, err
		}
	}
	s.b, err = belay.Install(ctx, s.n)
	return s, err
}

// offer gives the server a mirror with the release of this act.
func (s scene) offer(ctx context.Context, a act, mirror release.Dir) error {
	switch {
	case a.broken:
		good, err := s.releases.Binary(a.tag)
		if err != nil {
			return err
		}
		if err := bad.Make(bad.Spec{Kind: bad.DiesAfter, After: 8 * time.Second, Tag: a.tag}, good, mirror); err != nil {
			return err
		}
	case release.Real():
		mirror = s.releases
	default:
		if err := s.releases.WithLists(mirror, a.tag); err != nil {
			return err
		}
	}
	return s.b.Offer(ctx, mirror)
}

// play runs one upgrade, shows its steps and its summary, and confirms the result without Belay.
func (s scene) play(ctx context.Context, a act, mirror release.Dir) error {
	title, soak, wanted := "A good release:", "5s", 0
	if a.broken {
		title, soak, wanted = "A bad release, which starts normally and crashes a few seconds later:", "60s", 3
	}
	if err := s.offer(ctx, a, mirror); err != nil {
		return err
	}
	args := []string{"upgrade", "--to", a.tag, "--soak", soak, "--yes"}
	fmt.Printf("\n%s\nroot@n1:~# belay %s\n", title, strings.Join(args, " "))
	// With a dumb terminal, Belay would print other marks.
	program := []string{"env", "BELAY_MIRROR=" + s.b.Mirror, "COLUMNS=80", "TERM=xterm", belay.Program}
	cmd, err := s.n.Command(ctx, append(program, args...)...)
	if err != nil {
		return err
	}
	screen := &stepsAndSummary{to: os.Stdout}
	cmd.Stdout, cmd.Stderr = screen, screen
	leave := dns.Visitor(ctx, s.n)
	err = cmd.Run()
	visit := leave()
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if cmd.ProcessState == nil {
		return err
	}
	if code := cmd.ProcessState.ExitCode(); code != wanted {
		return fmt.Errorf("%s\nbelay upgrade --to %s exited with %d instead of %d", &screen.whole, a.tag, code, wanted)
	}
	if err := s.fetchReport(ctx, a); err != nil {
		return err
	}
	if s.hasDNS {
		fmt.Printf("A client queried the cluster's DNS throughout: %d of %d queries failed.\n", visit.Failed, visit.Asked)
	}
	return nil
}

// fetchReport brings the report out of the node before the node goes.
func (s scene) fetchReport(ctx context.Context, a act) error {
	run, err := s.b.LastRun(ctx)
	if err != nil {
		return err
	}
	html, err := s.n.Get(ctx, belay.RunDir(run)+"/report.html")
	if err != nil {
		return err
	}
	version, err := k3s.Kubectl(ctx, s.n, "get", "node", s.n.Name, "-o", "jsonpath={.status.nodeInfo.kubeletVersion}")
	if err != nil {
		return err
	}
	fmt.Printf("\nkubectl confirms that the server runs %s.\n", version)
	return os.WriteFile(a.report, html, 0o644)
}

package tests

import (
	"context"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/neighbour"
	"belay.dev/lab/e2e/oracle"
)

// runsDependentUnits starts a service that systemd stops with K3s, and one that it stops with that service. A boot removes both.
func (x *box) runsDependentUnits() {
	x.t.Helper()
	labtest.Must(x.t, x.n, "sh", "-ec", `
		unit() { printf '[Unit]\n%s\n[Service]\nExecStart=/bin/sleep infinity\n' "$2" >/run/systemd/system/$1.service; }
		unit tunnel PartOf=k3s.service
		unit behind-tunnel Requires=tunnel.service
		systemctl start behind-tunnel.service`)
}

func (x *box) addMachines(ctx context.Context, b oracle.Bystanders) error {
	for _, n := range slices.Concat(x.servers, x.agents) {
		if n.Running() {
			if err := b.AddMachine(ctx, n.Name, n.Must); err != nil {
				return err
			}
		}
	}
	return nil
}

// bystanders is the part of a sight that oracle.Harm compares. The neighbour deletes its own pods and objects.
func (x *box) bystanders(withObjects bool) (*oracle.Sight, error) {
	ctx, cancel := context.WithTimeout(x.t.Context(), 30*time.Second)
	defer cancel()
	kubeconfig, err := k3s.AdminConfig(ctx, x.n)
	if err != nil {
		return nil, err
	}
	c, err := oracle.Connect(kubeconfig)
	if err != nil {
		return nil, err
	}
	s := &oracle.Sight{}
	if s.Bystanders, err = oracle.LookAtPods(ctx, c); err == nil && withObjects {
		s.Objects, err = oracle.Take(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	for name := range s.Pods {
		if strings.HasPrefix(name, neighbour.Namespace+"/") {
			delete(s.Pods, name)
		}
	}
	for key := range s.Objects {
		if strings.Contains(key, " "+neighbour.Namespace+"/") {
			delete(s.Objects, key)
		}
	}
	return s, x.addMachines(ctx, s.Bystanders)
}

// bystandersBefore is nil in a scenario that begins with a broken API or node.
func (x *box) bystandersBefore(withObjects bool) *oracle.Sight {
	x.t.Helper()
	s, err := x.bystanders(withObjects)
	if err != nil {
		x.t.Logf("the users' pods and units are not compared: %v", err)
		return nil
	}
	return s
}

// didNoHarm demands that a committed run has changed only the pods, objects and units that its plan or its user named.
func (x *box) didNoHarm(before *oracle.Sight, r *belay.Report, replaced ...string) {
	x.t.Helper()
	if before == nil || r == nil || r.State() != "committed" {
		return
	}
	truth := oracle.Truth{Before: before, Replaced: replaced}
	labtest.Until(x.t, time.Minute, "the users' pods, objects and units to be readable", func() bool {
		var err error
		truth.After, err = x.bystanders(before.Objects != nil)
		return err == nil
	})
	if harm, err := oracle.Harm(r.JSON, truth); err != nil || len(harm) > 0 {
		x.t.Errorf("the report says %q (%v):\n%s", r.Verdict, err, strings.Join(harm, "\n"))
	}
}

// restartsK3s is true for a command line that can commit an upgrade or a reboot from its start.
func restartsK3s(args []string) bool {
	return len(args) > 0 && slices.Contains([]string{"upgrade", "apply", "reboot"}, args[0]) && !slices.Contains(args, "--dry-run")
}

// namedForRestart returns the values of --restart.
func namedForRestart(args []string) (workloads []string) {
	for i := 1; i < len(args); i++ {
		if args[i-1] == "--restart" {
			workloads = append(workloads, strings.Split(args[i], ",")...)
		}
	}
	return workloads
}

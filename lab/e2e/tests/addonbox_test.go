package tests

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/dns"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// ownDisk keeps the host's disk out of Belay's question for room for images.
const ownDisk = 4096

// addOnBox is a cluster with add-ons, and a mirror whose releases have lists of images.
type addOnBox struct {
	*box
	has    k3s.AddOns
	mirror release.Dir
}

// newAddOnBox returns when the add-ons of the first tag are well. The mirror has all tags.
func newAddOnBox(t *testing.T, has k3s.AddOns, opt lab.Options, link string, tags ...string) *addOnBox {
	t.Helper()
	if release.Real() {
		t.Skip("only the lab's releases have a registry and faults that a test can set")
	}
	mirror := release.Dir(t.TempDir())
	if err := release.Default().WithLists(mirror, tags...); err != nil {
		t.Fatal(err)
	}
	opt.DiskMB, opt.K3s.AddOns = max(opt.DiskMB, ownDisk), has
	x := &addOnBox{newBoxOf(t, tags[0], opt, link), has, mirror}
	if len(x.nodes()) > 1 {
		x.meets()
	}
	x.offer(mirror)
	x.soonHasAddOns(tags[0])
	return x
}

// addOnsOf returns nil if all add-ons are those of this release, and well.
func (x *addOnBox) addOnsOf(tag string) error {
	ctx := x.t.Context()
	var errs []error
	if x.has.DNS {
		errs = append(errs, k3s.RolledOut(ctx, x.n, "coredns", release.Image(release.CoreDNS, tag)))
		for _, n := range x.nodes() {
			if !dns.Answers(n) {
				errs = append(errs, fmt.Errorf("DNS does not answer on %s", n.Name))
			}
		}
	}
	if x.has.Chart {
		errs = append(errs, k3s.RolledOut(ctx, x.n, "traefik", release.Image(release.Traefik, tag)))
		records, err := k3s.Kubectl(ctx, x.n, "get", "secrets", "-n", "kube-system", "-l", "owner=helm,name=traefik",
			"--sort-by=.metadata.labels.version", "-o", "jsonpath={.items[*].metadata.labels.status}")
		if err != nil || !strings.HasSuffix(strings.TrimSpace(records), "deployed") {
			errs = append(errs, fmt.Errorf("the records of Helm are %q: %v", records, err))
		}
	}
	return errors.Join(errs...)
}

func (x *addOnBox) soonHasAddOns(tag string) {
	x.t.Helper()
	end := time.Now().Add(2 * time.Minute)
	for err := x.addOnsOf(tag); err != nil; err = x.addOnsOf(tag) {
		if time.Now().After(end) {
			x.t.Fatalf("waited for the add-ons of %s: %v\n%s", tag, err, x.kubectl("get", "pods,events", "-n", "kube-system"))
		}
		time.Sleep(time.Second) // each look starts a kubectl
	}
}

func (x *addOnBox) pullsFrom(registry k3s.Registry) {
	x.t.Helper()
	for _, n := range x.nodes() {
		if err := registry.Put(x.t.Context(), n); err != nil {
			x.t.Fatal(err)
		}
	}
}

// hasAddOns is for the moment after a commit, which must have waited for them.
func (x *addOnBox) hasAddOns(tag string) {
	x.t.Helper()
	if err := x.addOnsOf(tag); err != nil {
		x.t.Fatalf("the run has committed, but: %v", err)
	}
}

// upgradesTruly demands an exit code, and a report that is true.
func (x *addOnBox) upgradesTruly(code int, tag string, accepted ...string) belay.Result {
	x.t.Helper()
	args := []string{"upgrade", "--to", tag, "--soak", "5s", "--yes"}
	for _, name := range accepted {
		args = append(args, "--accept", name+"=we know of it@"+time.Now().AddDate(0, 0, 7).Format(time.DateOnly))
	}
	before := x.sight()
	r := x.run(code, args...)
	x.judgeReport(r.Report, oracle.Truth{Before: before, Images: release.ImagesOf(tag)})
	return r
}

// jobsRunAgain counts how often Belay says that it had a chart's job run again, on the node where it says so most often.
func jobsRunAgain(r *belay.Report) int {
	n := strings.Count(fmt.Sprintf("%s", r.Notes), "so that K3s runs it again")
	for _, node := range r.PerNode {
		n = max(n, jobsRunAgain(&node.Report))
	}
	return n
}

// commitsUnnoticed upgrades while a visitor on the last node asks DNS. The run
// must have waited for the add-ons, and must leave no pod of its own.
func (x *addOnBox) commitsUnnoticed(tag string) {
	x.t.Helper()
	nodes := x.nodes()
	stop := dns.Visitor(x.t.Context(), nodes[len(nodes)-1])
	defer stop()
	r := x.upgradesTruly(0, tag)
	x.hasAddOns(tag)
	if x.has.Chart && jobsRunAgain(r.Report) == 0 {
		x.t.Errorf("the chart's first job applies nothing, and the report does not say that it ran again: %s", r.Report.Notes)
	}
	x.noSpareDNS()
	visit := stop()
	x.t.Logf("the visitor: %s", visit)
	if visit.Failed > 0 || visit.Asked < 25 {
		x.t.Errorf("the visitor was not served: %s\n%s\n%s", visit, labtest.Must(x.t, nodes[len(nodes)-1], "journalctl", "-u", "lab-dns", "-n", "20"),
			x.kubectl("get", "events", "-A", "--sort-by=.lastTimestamp", "-o", "custom-columns=:.lastTimestamp,:.involvedObject.name,:.reason"))
	}
	if said := r.Report.DNS; said == nil || said.Asked == 0 || said.Failed > 0 {
		x.t.Errorf("the report says of DNS: %+v", said)
	}
	x.allHave(tag)
}

// spareDNS lists Belay's own DNS pods that match the arguments of `kubectl get`.
func (x *addOnBox) spareDNS(args ...string) (string, error) {
	pods, err := k3s.Kubectl(x.t.Context(), x.n, append([]string{"get", "pods", "-n", "kube-system", "-o", "name"}, args...)...)
	return strings.TrimSpace(grep(pods, "belay-dns-")), err
}

// noSpareDNS gives a pod that was deleted the time to go.
func (x *addOnBox) noSpareDNS() {
	x.t.Helper()
	labtest.Until(x.t, 45*time.Second, "the spare pods to be gone", func() bool {
		pods, err := k3s.Kubectl(x.t.Context(), x.n, "get", "pods", "-n", "kube-system", "-l", "app.kubernetes.io/component=spare", "-o", "name")
		return err == nil && strings.TrimSpace(pods) == ""
	})
}

// causeOf is why a command was refused or went back. The rest of a report names
// images and charts also when all is well.
func causeOf(r belay.Result) string {
	cause := r.Refusal
	if r.Report != nil && r.Report.End != nil {
		cause += "\n" + r.Report.End.Why
	}
	if r.Report != nil && r.Report.Turn != nil {
		cause += "\n" + r.Report.Turn.Why
	}
	return cause
}

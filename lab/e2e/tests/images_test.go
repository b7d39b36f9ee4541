package tests

import (
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// TestSlowLine: the new CoreDNS takes long to pull, and Belay's tables lack the release. DNS answers all the time.
// Traefik arrives, although its first job applies nothing.
func TestSlowLine(t *testing.T) {
	t.Parallel()
	x := newAddOnBox(t, k3s.AddOns{DNS: true, Chart: true}, lab.Options{}, local, labtest.To, labtest.Unknown)
	x.pullsFrom(k3s.Registry{Takes: 15 * time.Second, Slow: "coredns"})
	x.lives()
	x.commitsUnnoticed(labtest.Unknown)
	x.lostNoWrite()
	// The lab has no kube-proxy that lags, so it loses no request even without the exchange.
	made := x.kubectl("get", "events", "-n", "kube-system", "--field-selector=reason=Created", "-o", "name")
	for _, addOn := range []string{"coredns", "traefik"} {
		if strings.Count(made, "/"+addOn+"-") < 3 {
			t.Errorf("%s should have had three pods: the old one, its twin, and the new one:\n%s", addOn, made)
		}
	}
	if images := labtest.Must(t, x.n, k3s.Binary, "crictl", "images", "-o", "json"); strings.Contains(images, release.Unused) {
		t.Errorf("the node has an image of an add-on that it does not use: %s", images)
	}
}

// imagesAreUnavailable: K3s keeps its process until the new images are there.
func (x *addOnBox) imagesAreUnavailable(from, to string) {
	t := x.t
	coredns := strings.TrimPrefix(release.Image(release.CoreDNS, to), "docker.io/")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	x.pullsFrom(k3s.Registry{Refuses: map[string]string{"coredns": "429 Too Many Requests"}})
	x.staysUnchanged(to, coredns, "429", x.n.Name)

	// No registry, and the node has only the archive of the version that runs.
	x.pullsFrom(k3s.Registry{Refuses: map[string]string{"": "dial tcp: lookup registry-1.docker.io: no such host"}})
	must(x.mirror.WriteAirgap(from, from))
	must(x.n.PutFile(t.Context(), x.mirror.Images(from), k3s.DataDir+"/agent/images/"+release.Airgap, 0o644))
	x.staysUnchanged(to, coredns)

	// The old archive lies in the folder of the new release.
	must(x.mirror.WriteAirgap(to, to))
	must(x.mirror.WriteSums(to))
	must(x.mirror.WriteAirgap(to, from))
	x.staysUnchanged(to, release.Airgap)

	must(x.mirror.WriteAirgap(to, to))
	x.commitsUnnoticed(to)
}

// TestImagesWithoutPullingAhead: the kubelet pulls the images that Belay cannot pull, and the upgrade commits.
func TestImagesWithoutPullingAhead(t *testing.T) {
	t.Parallel()
	// A tenth of this disk is still enough for the run itself.
	x := newAddOnBox(t, k3s.AddOns{DNS: true}, lab.Options{DiskMB: 3 * ownDisk}, local, successiveTags...)
	x.fromTagToTag((*addOnBox).diskIsFull, (*addOnBox).registryNeedsALogin)
}

// diskIsFull: the kubelet would delete images that are pulled ahead. Once that is accepted, the run does without.
func (x *addOnBox) diskIsFull(_, to string) {
	const rule = "belay-image-disk-full"
	t := x.t
	isFound := func() bool { return slices.Contains(x.findings(), finding{rule, "yes"}) }
	if isFound() {
		t.Errorf("%s on an empty disk", rule)
	}
	x.types(`fallocate -l $(($(stat -f -c '(%a - %b * 13 / 100) * %S' /var/lib))) /var/lib/fill`)
	if !isFound() {
		t.Errorf("no %s on a disk that is 87 %% full", rule)
	}
	x.commitsWithoutPulling(to, rule)
	x.types("rm /var/lib/fill")
}

// registryNeedsALogin: only the kubelet has the registry's login, so crictl gets a 401.
func (x *addOnBox) registryNeedsALogin(_, to string) {
	x.pullsFrom(k3s.Registry{WantsLogin: true})
	x.commitsWithoutPulling(to)
}

func (x *addOnBox) commitsWithoutPulling(to string, accepted ...string) {
	x.t.Helper()
	r := x.upgradesTruly(0, to, accepted...)
	x.hasAddOns(to)
	expectWords(x.t, string(r.Report.Step("n1.images").Proof().Left), release.Image(release.CoreDNS, to))
	pulled := x.kubectl("get", "events", "-n", "kube-system", "--field-selector=reason=Pulling", "-o", "jsonpath={.items[*].message}")
	expectWords(x.t, pulled, strings.TrimPrefix(release.Image(release.CoreDNS, to), "docker.io/"))
}

// staysUnchanged demands that an upgrade ends before the stop, and that it says these words.
func (x *addOnBox) staysUnchanged(tag string, words ...string) {
	x.t.Helper()
	life := x.life()
	r, err := x.b.Run(x.t.Context(), "upgrade", "--to", tag, "--soak", "5s", "--yes")
	if err != nil {
		x.t.Fatal(err)
	}
	if r.Code != 1 {
		x.check(r, 3, "upgrade", "(an image cannot be had)")
	}
	x.keeps(life)
	expectWords(x.t, causeOf(r), words...)
	x.noSpareDNS()
}

package gap

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/dns"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/release"
)

// pull is how long the lab's registry takes for an image: that of a fast line.
const pull = time.Second

// HasDNS tells whether the cluster can have CoreDNS. Nodes reach no registry,
// so real releases have to bring their lists and archives.
func HasDNS(tags ...string) bool {
	for _, tag := range tags {
		if d := release.Default(); release.Real() && (d.Listed(tag, release.CoreDNS) == "" || d.Images(tag) == "") {
			return false
		}
	}
	return true
}

// offerImages makes the new version's images available to Belay and to the naive swap alike.
func (b *Bench) offerImages(ctx context.Context) error {
	if b.Real {
		const archive = "/root/images.tar"
		if err := b.Node.PutFile(ctx, b.Releases.Images(b.To), archive, 0o600); err != nil {
			return err
		}
		_, err := b.Node.Must(ctx, "sh", "-ec", k3s.Binary+" ctr -n k8s.io images import --local=false "+archive+"; rm "+archive)
		return err
	}
	listed := release.Dir(filepath.Join(cache.Dir(), "gap", "releases"))
	if err := os.RemoveAll(string(listed)); err != nil {
		return err
	}
	if err := b.Releases.WithLists(listed, b.From, b.To); err != nil {
		return err
	}
	b.Releases = listed
	return k3s.Registry{Takes: pull}.Put(ctx, b.Node)
}

// waitForDNS waits until the CoreDNS of a release has answered for some seconds.
// After a start, the API tells for a while of the pod that was there before.
func (b *Bench) waitForDNS(ctx context.Context, tag string) error {
	const steady = 4 * time.Second
	return wait(ctx, "the CoreDNS of "+tag, func() bool {
		stop := dns.Visitor(ctx, b.Node)
		time.Sleep(steady)
		return stop().Failed == 0 && k3s.RolledOut(ctx, b.Node, "coredns", b.Releases.Listed(tag, release.CoreDNS)) == nil
	})
}

// dnsAway is the cell of a table: a dash if the cluster had no DNS.
func dnsAway(r *Record, cold bool, kind Kind) string {
	var away []float64
	for _, x := range r.Runs {
		if x.Cold == cold && x.Kind == kind && x.DNS != nil {
			away = append(away, x.DNS.Away().Seconds())
		}
	}
	if len(away) == 0 {
		return "–"
	}
	return spread(away)
}

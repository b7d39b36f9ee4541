package tests

import (
	"slices"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/layout"
)

// TestTheDatastoreLiesWhereItWasPut shows the bench: K3s has the file open that
// the layout names, on another file system, also after a boot.
func TestTheDatastoreLiesWhereItWasPut(t *testing.T) {
	for l, file := range labtest.SomeByName(1, map[layout.Layout]string{
		layout.Linked:   layout.Directory + "/state.db",
		layout.Mounted:  k3s.DataDir + "/server/db/state.db",
		layout.Endpoint: layout.File,
	}) {
		t.Run(string(l), func(t *testing.T) {
			n := labtest.K3s(t, labtest.From, lab.Options{K3s: k3s.Options{Layout: l}})
			open := labtest.Must(t, n, "sh", "-c", `for f in /proc/[0-9]*/fd/*; do readlink "$f"; done 2>/dev/null | sort -u`)
			if !slices.Contains(strings.Fields(open), file) {
				t.Fatalf("nobody has %s open, only:\n%s", file, open)
			}
			if a, b := labtest.Must(t, n, "stat", "-c", "%d", file), labtest.Must(t, n, "stat", "-c", "%d", k3s.DataDir); a == b {
				t.Errorf("%s lies on the disk of the data directory", file)
			}
			if l == layout.Endpoint {
				labtest.Must(t, n, "sh", "-c", "! test -e "+k3s.DataDir+"/server/db/state.db")
			}
			if _, err := k3s.Kubectl(t.Context(), n, "create", "configmap", "kept"); err != nil {
				t.Fatal(err)
			}
			if err := n.PowerCut(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := n.Boot(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := k3s.Wait(t.Context(), n); err != nil {
				t.Fatal(err)
			}
			if _, err := k3s.Kubectl(t.Context(), n, "get", "configmap", "kept"); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestReadySaysNothingOfTheKubelet shows the bench: with `log:` systemd hears
// READY at once, and the kubelet comes when only the last archive is left.
func TestReadySaysNothingOfTheKubelet(t *testing.T) {
	const log = "/var/log/k3s.log"
	opt := k3s.Options{Log: log, Images: k3s.Images{Archives: 3, KB: 256, Each: 4 * time.Second}}
	n := labtest.K3s(t, labtest.From, lab.Options{K3s: opt})
	if _, err := n.Must(t.Context(), "sh", "-c", "systemctl stop k3s && : >"+log); err != nil {
		t.Fatal(err)
	}
	labtest.Must(t, n, "systemctl", "start", "k3s")
	if _, err := k3s.Readyz(t.Context(), n); err == nil {
		t.Error("the API answered when systemd had just heard READY")
	}
	said := func(line string) bool { return strings.Contains(labtest.Must(t, n, "cat", log), line) }
	const archive = k3s.DataDir + "/agent/images/lab-1.tar"
	labtest.Until(t, time.Minute, "the import to begin", func() bool { return said("Importing images from " + archive) })
	// Whoever looks sees how far it is: the file is open, and read on in.
	position := func() string {
		return labtest.Must(t, n, "sh", "-c", `for f in /proc/[0-9]*/fd/*; do
			if [ "$(readlink "$f")" = `+archive+` ]; then sed -n 's/^pos:[[:space:]]*//p' "${f%/fd/*}/fdinfo/${f##*/}"; fi; done 2>/dev/null`)
	}
	first := position()
	labtest.Until(t, 10*time.Second, "the import to read on", func() bool { return position() != first })
	if said("Importing images from " + strings.Replace(archive, "-1", "-3", 1)) {
		t.Error("the last archive was imported before the first was done")
	}
	if err := k3s.Wait(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	if !said("Imported 1 images from " + strings.Replace(archive, "-1", "-2", 1)) {
		t.Errorf("the kubelet did not wait for the second archive:\n%s", labtest.Must(t, n, "tail", "-n", "30", log))
	}
	if title := labtest.Must(t, n, "sh", "-c", `tr '\0' ' ' </proc/$(systemctl show -p MainPID --value k3s)/cmdline`); title != k3s.Binary+" init" {
		t.Errorf("the process that systemd knows is called %q", title)
	}
}

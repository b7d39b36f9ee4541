package tests

import (
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// An ordinary server is one that people really run: K3s is started by something
// else than install.sh's unit, or has its data elsewhere.
type ordinary struct {
	name string
	// does changes the server, while K3s is down.
	does string
}

// elsewhere is another directory for the data, on the disk that takes overlays.
const elsewhere = "/var/lib/rancher/own"

// rewritten: K3s keeps kubeconfigs with the paths of its certificates, and does
// not write them anew.
const rewritten = `sed -i s,/var/lib/rancher/k3s/,` + elsewhere + `/,g ` + elsewhere + `/server/cred/*.kubeconfig ` + elsewhere + `/agent/*.kubeconfig
`

// started lets the unit start K3s by other words.
func started(words string) string {
	return `mkdir -p /etc/systemd/system/k3s.service.d
cat > /etc/systemd/system/k3s.service.d/start.conf <<'END'
[Service]
ExecStart=
ExecStart=` + words + `
END
`
}

var ordinaryServers = []ordinary{
	{name: "the unit is a link",
		does: `mv /etc/systemd/system/k3s.service /opt/k3s.service; systemctl enable --quiet /opt/k3s.service`},
	{name: "systemd takes it for up before it is",
		does: `mkdir -p /etc/systemd/system/k3s.service.d; printf '[Service]\nType=exec\n' > /etc/systemd/system/k3s.service.d/type.conf`},
	{name: "K3s has its own log, so READY means nothing", does: "echo 'log: /var/log/k3s.log' >>" + k3s.Config},
	{name: "a shell starts K3s, and asks for its name",
		does: started(`/bin/sh -c 'exec /usr/local/bin/k3s server --node-label=where=$$(hostname)'`)},
	{name: "the flags are in a variable, the data elsewhere",
		does: `mv /var/lib/rancher/k3s ` + elsewhere + "\n" + rewritten + started(`/usr/local/bin/k3s server $K3S_ARGS`) +
			`echo 'K3S_ARGS=--data-dir=` + elsewhere + ` --debug' >> /etc/systemd/system/k3s.service.env`},
	{name: "another configuration file names the directory of the data",
		does: `mkdir ` + elsewhere + `; mv /var/lib/rancher/k3s/server /var/lib/rancher/k3s/agent ` + elsewhere + "\n" + rewritten + `
mv /etc/rancher/k3s/config.yaml /srv/k3s.yaml; echo 'data-dir: ` + elsewhere + `' >> /srv/k3s.yaml; ` +
			started(`/usr/local/bin/k3s server --config /srv/k3s.yaml`)},
}

// runsVersion is serves where the programs may lie anywhere.
func (x *box) runsVersion(tag string) {
	x.t.Helper()
	if got := x.kubeletVersion(); got != tag {
		x.t.Errorf("the kubelet is of %s, not %s", got, tag)
	}
	if got := labtest.Must(x.t, x.n, k3s.Binary, "--version"); !strings.Contains(got, tag) {
		x.t.Errorf("the binary says %s", got)
	}
}

// TestOrdinaryServers: each is found, taken back in the soak, and upgraded.
func TestOrdinaryServers(t *testing.T) {
	t.Parallel()
	x := newBox(t, lab.Options{})
	rows := labtest.Some(1, ordinaryServers)
	fresh := x.eachFromHere(len(rows))
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			y := fresh(t)
			if err := k3s.Stop(t.Context(), y.n); err != nil {
				t.Fatal(err)
			}
			labtest.Must(t, y.n, "sh", "-ec", row.does+"\nsystemctl daemon-reload")
			if err := k3s.Start(t.Context(), y.n); err != nil {
				t.Fatalf("%v\n%s", err, k3s.Log(t.Context(), y.n, 20))
			}
			y.before = take(t, y.c)
			y.witness()
			p := y.soaking()
			if err := p.Interrupt(t.Context()); err != nil {
				t.Fatal(err)
			}
			r := y.end(180 * time.Second)
			y.check(r, 3, "upgrade", "(halted)")
			expectWords(t, r.Report.State(), "restored")
			y.runsVersion(labtest.From)
			y.judge(cutOf(y.journal()), r.Report, false)
			y.witness()
			expectWords(t, y.run(0, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes").Report.State(), "committed")
			y.runsVersion(labtest.To)
			if !strings.Contains(row.does, elsewhere) {
				y.serves(labtest.To)
				y.tidy()
			}
		})
	}
}

package tests

import (
	"bytes"
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// TestDrill: a drill brings every object back, plans name it, and the timer repeats it after a week.
func TestDrill(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk}, local)
	life := x.life()
	labtest.Must(t, x.n, "sh", "-c", "cp -p /etc/systemd/system/k3s.service /root; echo '# edited' >>/etc/systemd/system/k3s.service")
	if r := x.run(1, "drill", "--weekly"); !r.Says("systemd has not reloaded it yet") {
		t.Errorf("a drill must not put an edit into effect: %s", r)
	}
	labtest.Must(t, x.n, "sh", "-c", "cp -p /root/k3s.service /etc/systemd/system; fallocate -l $(($(df --output=avail /var/lib | tail -1) - 400000))K /var/lib/full")
	if r := x.run(1, "drill"); !r.Says("not enough disk space for a clone") {
		t.Errorf("on a disk that is nearly full: %s", clip(r.String(), 2000))
	}
	labtest.Must(t, x.n, "rm", "/var/lib/full")
	r := x.rehearsalHolds("drill", "--weekly")
	if lost := r.Lost; lost.AbandonedRevision == nil || *lost.AbandonedRevision <= lost.KeptRevision {
		t.Errorf("K3s was killed before it had written anything: %+v", lost)
	}
	if page := labtest.Must(t, x.n, "cat", belay.State+"/rehearsals/runs/"+r.Run+"/report.html"); strings.Contains(page, "by a user") {
		t.Error("the page says that a user turned the drill back")
	}
	if plan := x.run(0, "plan", "--to", labtest.To); !plan.Says(r.Rehearsal.At) || !plan.Says(`"held": true`) {
		t.Errorf("the plan does not name the drill of %s: %s", r.Rehearsal.At, clip(plan.Stdout, 3000))
	}
	if tended := x.run(0, "tend"); !tended.Says("no weekly drill is due yet") {
		t.Errorf("right after a drill: %s", tended)
	}
	labtest.Must(t, x.n, "systemctl", "is-active", "belay.timer")

	// A week later, systemd does not isolate any more. Belay tells of it once.
	labtest.Must(t, x.n, "sh", "-ec", `sed -i "s/\"begun\": \"[0-9-]*/\"begun\": \"$(date -d '8 days ago' +%F)/" `+belay.State+`/rehearsals/weekly.json
		mkdir -p /etc/belay /etc/systemd/system/`+cloneUnit+`.d
		printf '[Service]\nPrivateNetwork=no\n' >/etc/systemd/system/`+cloneUnit+`.d/own.conf
		umask 077; echo 'notify: [{command: "tee -a /root/told"}]' >/etc/belay/notify.yaml
		systemctl start belay.service; systemctl start belay.service`)
	if told := labtest.Must(t, x.n, "cat", "/root/told"); strings.Count(told, "systemd did not isolate the clone") != 1 {
		t.Errorf("people were told: %s", told)
	}
	if checked := x.run(0, "check", "--fail-on", "never"); !checked.Says("belay-drill-failed") {
		t.Error("check does not warn of the last drill")
	}
	x.run(0, "drill", "--no-weekly")
	labtest.Must(t, x.n, "test", "!", "-e", "/etc/systemd/system/belay.timer")
	x.noClone()
	if x.life() != life {
		t.Error("a drill restarted the live K3s")
	}
}

// TestRehearsalFromACopy: a machine without K3s, with another name and address,
// rehearses for a server that is off. It keeps nothing of that server.
func TestRehearsalFromACopy(t *testing.T) {
	t.Parallel()
	for _, datastore := range labtest.Some(1, []k3s.Datastore{k3s.SQLite, k3s.Etcd}) {
		t.Run(datastore.String(), func(t *testing.T) {
			pc := pcWithACopy(t, datastore)
			pc.rehearsalHolds("rehearse", "--to", labtest.To, "--soak", "1s", "--backup", "/root/copies")
			if left := labtest.Must(t, pc.n, "sh", "-c", "ls -d /etc/rancher /var/lib/rancher /srv/policy "+belay.NodeState+"/backups 2>/dev/null; true"); left != "" {
				t.Errorf("left on the PC:\n%s", left)
			}
			labtest.Must(t, pc.n, "sh", "-c", "truncate -s 100K /root/copies/*/*/datastore/*.db")
			if r := pc.run(1, "drill", "--backup", "/root/copies"); !r.Says("truncated") {
				t.Errorf("a truncated copy: %s", r)
			}
			pc.noClone()
		})
	}
}

func pcWithACopy(t *testing.T, datastore k3s.Datastore) *box {
	shop := newBoxOver(t, lab.Options{Datastore: datastore, DiskMB: cloneDisk}, local)
	labtest.Must(t, shop.n, "sh", "-ec", `mkdir -p /srv/policy /root/copies /etc/rancher/k3s/config.yaml.d
		printf 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]\n' >/srv/policy/audit.yaml
		echo 'kube-apiserver-arg+: [audit-policy-file=/srv/policy/audit.yaml]' >/etc/rancher/k3s/config.yaml.d/audit.yaml`)
	shop.run(0, "backup", "--backup-to", "/root/copies")
	labtest.Must(t, shop.n, "tar", "-C", "/root", "-cf", "/root/copies.tar", "copies")
	archive, err := shop.n.Get(t.Context(), "/root/copies.tar")
	if err != nil {
		t.Fatal(err)
	}
	if err := shop.n.PowerCut(t.Context()); err != nil {
		t.Fatal(err)
	}
	pc := &box{t: t}
	if pc.n, err = labtest.Lab(t).Up(t.Context(), "pc", lab.Options{DiskMB: cloneDisk}); err != nil {
		t.Fatal(err)
	}
	if pc.b, err = belay.Install(t.Context(), pc.n); err != nil {
		t.Fatal(err)
	}
	if _, err := pc.n.ExecInput(t.Context(), bytes.NewReader(archive), "tar", "-C", "/root", "-x"); err != nil {
		t.Fatal(err)
	}
	pc.offer(release.Default())
	return pc
}

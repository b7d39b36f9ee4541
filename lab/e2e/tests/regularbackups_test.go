package tests

import (
	"strings"
	"testing"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
)

// TestRegularBackups: a policy asks for backups alone. People hear once of a share that is not mounted, and of a new cluster.
func TestRegularBackups(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{})
	life, keys := u.life(), t.TempDir()
	const metrics = "/var/lib/prometheus/node-exporter"
	u.types("mkdir -p "+share+" "+metrics, "echo BELAY_ENCRYPT_TO="+onHost(t, keys, "age-keygen -o key; age-keygen -y key")+" >>/etc/default/belay")
	u.put("/root/key", onHost(t, keys, "cat key"))
	u.follows("backups: {every: 1d}", "backupTo: "+share, atNight)
	passesAt := func(state string, day int, hours ...int) {
		t.Helper()
		for _, hour := range hours {
			u.setClock(u.at(day, hour))
			u.passes(0, state)
		}
	}

	passesAt("up-to-date", 1, 9, 11)
	status := u.backupStatus()
	expectWords(t, status.Trouble, share+" is not mounted")
	expectWords(t, u.types("cat "+metrics+"/*"), "belay_backup_failed 1")
	u.hasBackups(map[string]string{status.Backup.Run: "regular"})
	u.hasTold("backup failing", "policy up-to-date")
	if written := u.types("ls -A " + share); written != "" {
		t.Errorf("the mount point has %s", written)
	}

	u.types("mount -t tmpfs nas " + share)
	passesAt("up-to-date", 1, 13, 15)
	status = u.backupStatus()
	good := status.Backup.Run
	if copies := strings.Fields(u.types("find " + share + " -type f")); status.Trouble != "" || len(copies) != 1 || !strings.HasSuffix(copies[0], good+".tar.age") {
		t.Fatalf("the status is %+v, and the share has %v", status, copies)
	}
	expectWords(t, u.types("cat "+metrics+"/*"), "belay_backup_failed 0")
	u.judgeReport(u.run(0, "report", good).Report, oracle.Truth{})
	expectWords(t, u.types("cat told"), "is not mounted", "works again")
	u.keeps(life)

	u.setClock(u.at(3, 9))
	expectWords(t, u.backupStatus().Trouble, "overdue")
	u.losesItsData()
	passesAt("blocked", 3, 9)
	u.passes(0, "blocked", "different cluster", good)
	u.hasTold("backup failing", "policy up-to-date", "backup working", "policy blocked")
	expectWords(t, u.asksFirst("belay restore --identity key --backup "+share), "belay restore "+good)

	confirmed := u.run(0, "backup", "--new-cluster").Report.Run
	u.passes(0, "up-to-date")
	u.keepsAsGood(confirmed, false)
	if u.backups()[good] == "" {
		t.Error("the last backup of the earlier cluster is gone")
	}
}

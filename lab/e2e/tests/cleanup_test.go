package tests

import (
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/oracle"
)

const backupsDir = belay.NodeState + "/backups"

// TestBackupsShareTheBinary: 15 backups store K3s once, and the last one mends that file for all.
func TestBackupsShareTheBinary(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{}, local)
	first := x.run(0, "backup").Report.Run
	for range 13 {
		x.run(0, "backup")
	}
	stored := "/files" + k3s.Binary
	x.types("echo damage | dd conv=notrunc,nocreat of=" + backupsDir + "/" + first + stored)
	x.judgeReport(x.run(0, "backup", "--backup-to", share).Report, oracle.Truth{})
	x.types("cmp " + k3s.Binary + " " + share + "/*/*" + stored)
	kib := func(what string) int { return labtest.Number(t, x.n, "sh", "-c", "du -sk "+what+" | cut -f1") }
	if all, binary := kib("--exclude=datastore "+backupsDir), kib(k3s.Binary); all > binary+15*1000 || len(x.backups()) != 15 {
		t.Errorf("%d backups take %d KiB beside their datastores, and K3s has %d", len(x.backups()), all, binary)
	}
	x.judgeReport(x.restores(first).Report, oracle.Truth{})
}

// TestCleanUpAfterUpgrades: a policy removes what three upgrades have left, but not what a pod or a rollback needs.
func TestCleanUpAfterUpgrades(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{DiskMB: cloneDisk})
	extracted := func() string { return u.types("readlink -f " + k3s.DataDir + "/data/current") }
	containers := func() string {
		return u.kubectl("get", "pods", "-n", "shop", "-o", "jsonpath={.items[*].status.containerStatuses[*]['containerID','restartCount']}")
	}
	// The lab's containers have no processes. This one has the PATH of a shim, in which that looks for runc.
	ofPod, before := extracted(), containers()
	u.types("systemd-run --unit shim --setenv PATH="+ofPod+"/bin /bin/sleep infinity", "find "+ofPod+" >programs")

	first := u.run(0, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes").Report.Run
	unused, backups := extracted(), map[string]string{first: "upgrade"}
	var last *belay.Report
	for _, tag := range []string{labtest.Next, labtest.Unknown} {
		u.follows("version: " + tag)
		u.passes(0, "up-to-date", tag)
		last = u.report()
		u.judgeReport(last, oracle.Truth{})
		backups[last.Run] = "upgrade"
	}
	if left := u.types("find "+belay.State+"/releases -size +1M", "find "+k3s.DataDir+"/data -path '"+unused+"*' -prune"); left != "" {
		t.Errorf("the policy has left:\n%s", left)
	}
	u.run(0, "prune", "--yes")
	u.hasBackups(backups)

	u.types("systemctl restart k3s", "find "+ofPod+" | diff programs -")
	u.soonServes(labtest.Unknown)
	u.settle()
	if now := containers(); now != before || now == "" {
		t.Errorf("the containers were %q, and are %q", before, now)
	}

	u.types("systemctl stop shim")
	byHand := u.run(0, "backup").Report.Run
	u.follows("backups: {keepDaily: 0, keepWeekly: 0, keepMonthly: 0}")
	u.passes(0, "up-to-date")
	u.hasBackups(map[string]string{last.Run: "upgrade", byHand: "by-hand", u.backupStatus().Backup.Run: "regular"})
	u.types("test ! -e " + ofPod)

	// Two backups came after it, and a rollback still means the upgrade.
	question := u.asksFirst("belay rollback")
	expectWords(t, question, "belay rollback "+last.Run)
	u.judgeReport(u.confirms(question), oracle.Truth{})
	u.serves(labtest.Next)
}

package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/mirror"
	"belay.dev/lab/e2e/release"
)

const (
	repository   = "/srv/git/rings.git"
	broughtTo    = "/srv/office.json"
	earlierPatch = "v1.36.2+k3s1"
)

// TestRings follows docs/manual/stages.md with an office, a shop that gets the file, and one that asks for it over https.
func TestRings(t *testing.T) {
	t.Parallel()
	office := newUnattended(t, earlierPatch, lab.Options{})
	byFile, byWeb := newUnattended(t, earlierPatch, lab.Options{}), newUnattended(t, earlierPatch, lab.Options{})
	office.hasGit()
	office.types("sed -i /NO_FOLLOW_UP/d /etc/default/belay")
	office.b.Env = append(office.b.Env, "BELAY_NO_FOLLOW_UP=false")
	office.hasMirror(badReleaseOf(t, bad.Spec{Kind: bad.NoStart, Tag: labtest.To}))
	office.typesRecipe("## The office publishes", "git@git.example.com:ops/rings.git", repository)
	onWeb := byWeb.servesOverHTTPS()
	carry := func() string {
		text := office.types("git -C " + repository + " show HEAD:office.json")
		byFile.put(broughtTo, text)
		if err := os.WriteFile(onWeb, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return text
	}
	shopsStay := func() {
		t.Helper()
		carry()
		for _, shop := range []*unattended{byFile, byWeb} {
			shop.passes(0, "up-to-date", earlierPatch)
		}
	}
	carry()
	const address = "https://git.example.com/ops/rings/raw/main/office.json"
	byFile.typesRecipe("## The shops follow", address, broughtTo)
	byWeb.typesRecipe("## The shops follow", address, "https://127.0.0.1:8443/rings/office.json")

	byFile.types("rm " + broughtTo)
	if err := os.Remove(onWeb); err != nil {
		t.Fatal(err)
	}
	for _, shop := range []*unattended{byFile, byWeb} {
		shop.setClock(shop.at(1, 2))
		shop.passes(2, "invalid", "the channel file cannot be used")
		shop.hasTold("policy invalid")
	}
	byFile.put(broughtTo, "<html>Sign in</html>")
	byFile.passes(2, "invalid", "it is not JSON")

	life := office.life()
	office.setClock(office.at(8, 2))
	office.passes(0, "blocked", "rehearsal")
	office.keeps(life)
	shopsStay()

	// The failed rehearsal says nothing about another binary.
	office.hasMirror(release.Default())
	office.setClock(office.at(9, 2))
	office.passes(0, "up-to-date", labtest.To)
	office.setClock(office.at(12, 1))
	office.run(0, "tend")
	if done := office.run(0, "report").Report.FollowUps; len(done) == 0 || len(done[len(done)-1].Worse) > 0 {
		t.Fatalf("the follow-ups: %+v", done)
	}
	shopsStay()
	office.setClock(office.at(12, 3))
	office.passes(0, "up-to-date")
	expectWords(t, carry(), labtest.To)

	byFile.hasMirror(badReleaseOf(t, bad.Spec{Kind: bad.Works, Tag: labtest.To}))
	byFile.passes(0, "blocked", "binary does not match the channel file")
	byWeb.passes(0, "up-to-date", labtest.To)
	byWeb.runsVersion(labtest.To)

	office.run(0, "rollback", "--soak", "2s", "--discard-writes-since", office.since("rollback"))
	carry()
	byFile.hasMirror(release.Default())
	byFile.passes(0, "up-to-date", earlierPatch)
	byFile.runsVersion(earlierPatch)
}

// TestWorseFollowUpHolds: the release is not published and the next one waits, until somebody accepts what got worse.
func TestWorseFollowUpHolds(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{})
	u.types("sed -i /NO_FOLLOW_UP/d /etc/default/belay", "echo BELAY_PUBLISH_TO=/root/office.json >> /etc/default/belay")
	u.b.Env = append(u.b.Env, "BELAY_NO_FOLLOW_UP=false")
	u.follows("version: "+labtest.To, atNight, "publishAfter: 1d")
	u.setClock(u.at(1, 2))
	u.passes(0, "up-to-date")
	labtest.Must(t, u.n, "systemctl", "kill", "--signal=KILL", "--kill-whom=main", "k3s")
	labtest.Until(t, time.Minute, "K3s to be up again", func() bool {
		return u.types("systemctl show -p NRestarts --value k3s") == "1" && k3s.Ready(t.Context(), u.n)
	})
	u.follows("version: v1.36.40+k3s1", atNight, "publishAfter: 1d")
	u.setClock(u.at(3, 9))
	run := u.passes(0, "blocked").Run
	if done := u.run(0, "report", run).Report.FollowUps; len(done) == 0 || len(done[len(done)-1].Worse) == 0 {
		t.Fatalf("the follow-ups: %+v", done)
	}
	u.types("! grep k3s1 office.json")
	u.run(0, "auto", "approve", run)
	u.waitsUntil(u.at(4, 2))
	expectWords(t, u.types("cat office.json"), labtest.To)
	u.resumesTheWithdrawal()
}

// resumesTheWithdrawal kills a rollback right after its end. Then the command that passes the file on fails once.
func (u *unattended) resumesTheWithdrawal() {
	u.t.Helper()
	since, usual := u.since("rollback"), u.b.Env
	u.types(`mkdir /crash && printf 'belay\t1\tbelay\tafter end\n' >/crash/kill`,
		`echo "BELAY_PUBLISH_COMMAND='cp /root/office.json /srv/shops/'" >> /etc/default/belay`)
	u.b.Env = append(usual, "BELAY_CRASH_POINTS=/crash")
	u.run(137, "rollback", "--soak", "2s", "--discard-writes-since", since)
	u.b.Env = usual
	expectWords(u.t, u.types("cat office.json"), labtest.To)
	u.run(0, "backup")
	expectWords(u.t, u.run(0, "status").Stdout, "has yet to update the channel file", "belay resume")
	closing := u.types("ls -t $(find /var/lib/belay -name closing) | head -1")
	u.types("cp "+closing+" whole", "sed s/withdraw/withdrew/ whole | cat - whole >"+closing)
	expectWords(u.t, u.run(0, "status").Stdout, "cannot read the pending tasks", "remove "+closing)
	u.types("cp whole " + closing)
	expectWords(u.t, u.run(1, "resume").Stderr, "could not update", "to try again")
	u.types("mkdir -p /srv/shops")
	u.run(0, "resume")
	expectWords(u.t, u.types("cat /srv/shops/office.json"), `"releases": []`)
	u.says(1, "has ended", "belay report", "resume")
}

func (u *unattended) typesRecipe(heading, placeholder, own string) {
	u.t.Helper()
	u.t.Log(u.types(strings.NewReplacer(placeholder, own, "spec:\n", "spec:\n  soak: 2s\n").Replace(blockOf(u.t, "docs/manual/stages.md", heading))))
}

func (u *unattended) hasMirror(releases release.Dir) {
	u.t.Helper()
	u.offer(releases)
	u.types("sed -i 's|^BELAY_MIRROR=.*|BELAY_MIRROR=" + u.b.Mirror + "|' /etc/default/belay")
}

// hasGit gives the node the Git of this machine, and an empty repository.
func (u *unattended) hasGit() {
	u.t.Helper()
	git, err := exec.LookPath("git")
	if err == nil {
		err = u.n.PutFile(u.t.Context(), git, "/usr/local/bin/git", 0o755)
	}
	if err != nil {
		u.t.Fatal(err)
	}
	u.types("for name in receive upload; do ln -s git /usr/local/bin/git-$name-pack; done", "git init -q --bare "+repository)
}

// servesOverHTTPS returns the file of this machine that the node gets as /rings/office.json.
func (u *unattended) servesOverHTTPS() string {
	u.t.Helper()
	dir := u.t.TempDir()
	server := mirror.New(release.Dir(dir))
	u.t.Cleanup(func() { _ = server.Close() })
	l, err := u.n.Listen("127.0.0.1:8443")
	if err == nil {
		err = os.Mkdir(filepath.Join(dir, "rings"), 0o700)
	}
	if err != nil {
		u.t.Fatal(err)
	}
	authority, err := server.ServeTLS(l, "127.0.0.1")
	if err != nil {
		u.t.Fatal(err)
	}
	u.put("/root/authority.pem", string(authority))
	u.types("echo SSL_CERT_FILE=/root/authority.pem >> /etc/default/belay")
	return filepath.Join(dir, "rings", "office.json")
}

package tests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/clock"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

const (
	policyHead = "apiVersion: upgrade.belay/v1alpha1\nkind: UpgradePolicy\nmetadata: {name: default}\nspec:\n  soak: 2s\n"
	atNight    = `window: {startTime: "02:00", endTime: "05:00"}`
	// byTheTest keeps belay.timer from making passes, with the real time, between those of the test.
	byTheTest = "/etc/systemd/system/belay.service.d/test.conf"
)

// unattended is a server with a channel server, a clock for Belay, and a file and a webhook that get its messages.
type unattended struct {
	*box
	stable atomic.Value
	today  time.Time
	hook   inbox
}

// policyStatus is what a pass says.
type policyStatus struct {
	State, Says, Run string
	NextStart        time.Time `json:"next-start"`
}

func newUnattended(t *testing.T, from string, opt lab.Options) *unattended {
	t.Helper()
	return newBoxOf(t, from, opt, local).withoutPeople()
}

func (x *box) withoutPeople() *unattended {
	t := x.t
	t.Helper()
	u := &unattended{box: x, today: time.Now().UTC().Truncate(24 * time.Hour)}
	wall, err := clock.New(t.Context(), t.TempDir())
	if err == nil {
		err = u.n.PutFile(t.Context(), wall.Library(), "/root/clock.so", 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	u.b.Env = []string{"LD_PRELOAD=/root/clock.so", "LAB_CLOCK=/root/clock"}
	u.put(byTheTest, "[Unit]\nConditionPathExists=/never\n")
	u.put("/etc/default/belay", "BELAY_CHANNELS=http://127.0.0.1:8098\nBELAY_NO_FOLLOW_UP=true\nBELAY_WITNESS=none\nBELAY_MIRROR="+u.b.Mirror+"\n")
	u.put("/etc/belay/notify.yaml", `notify: [{command: "tee -a /root/told"}, {webhook: "http://127.0.0.1:8098/hook"}]`)
	u.put("/root/policy.yaml", blockOf(t, "docs/manual/automate.md", "Write a"))
	u.stable.Store(labtest.To)
	u.serveChannel()
	return u
}

func (u *unattended) put(path, text string) {
	u.t.Helper()
	if err := u.n.PutString(u.t.Context(), path, 0o600, text); err != nil {
		u.t.Fatal(err)
	}
}

// serveChannel lasts until the node loses its power.
func (u *unattended) serveChannel() {
	u.t.Helper()
	l, err := u.n.Listen("127.0.0.1:8098")
	if err != nil {
		u.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hook" {
			u.hook.receive(r)
			return
		}
		http.Redirect(w, r, fmt.Sprint("/releases/tag/", u.stable.Load()), http.StatusFound)
	})}
	go func() { _ = server.Serve(l) }()
	u.t.Cleanup(func() { _ = server.Close() })
}

func policyWith(keys ...string) string { return policyHead + "  " + strings.Join(keys, "\n  ") + "\n" }

func (u *unattended) follows(keys ...string) {
	u.t.Helper()
	u.put("/etc/belay/policy.yaml", policyWith(keys...))
	u.run(0, "auto", "enable")
}

// at is a moment some days after the test began.
func (u *unattended) at(day, hour int) time.Time {
	return u.today.Add(time.Duration(day*24+hour) * time.Hour)
}

func (u *unattended) setClock(to time.Time) {
	u.t.Helper()
	u.types(fmt.Sprintf("echo %d >clock.new; mv clock.new clock", int64(time.Until(to).Seconds())+1))
}

// passes makes a pass that must end with this exit code, state and words.
func (u *unattended) passes(code int, state string, words ...string) policyStatus {
	u.t.Helper()
	return u.policyStatusOf(u.run(code, "tend"), state, words...)
}

func (u *unattended) policyStatusOf(r belay.Result, state string, words ...string) policyStatus {
	u.t.Helper()
	var said struct{ Policy policyStatus }
	if err := json.Unmarshal([]byte(r.Stdout), &said); err != nil || said.Policy.State != state {
		u.t.Fatalf("%s\nis not %s: %v", r, state, err)
	}
	expectWords(u.t, said.Policy.Says, words...)
	return said.Policy
}

// passesUntil begins a pass, and returns when its run has this record.
func (u *unattended) passesUntil(event, step string) *belay.Process {
	u.t.Helper()
	before, _ := u.b.LastRun(u.t.Context()) // fails as long as there is none
	p, err := u.b.Start(u.t.Context(), "tend")
	if err != nil {
		u.t.Fatal(err)
	}
	u.waitFor(before, event, step, time.Duration(len(u.servers))*4*time.Minute)
	return p
}

func (u *unattended) ends(p *belay.Process, code int) belay.Result {
	u.t.Helper()
	r, err := p.Wait()
	if err != nil {
		u.t.Fatal(err)
	}
	u.check(r, code, "tend")
	return r
}

func (u *unattended) losesPower() {
	u.t.Helper()
	if err := u.n.PowerCut(u.t.Context()); err != nil {
		u.t.Fatal(err)
	}
	u.boot()
	u.serveChannel()
}

// hasTold compares the event and state of all messages so far.
func (u *unattended) hasTold(messages ...string) {
	u.t.Helper()
	var got []string
	for _, one := range u.hook.of("/hook") {
		got = append(got, one.Event+" "+one.State)
	}
	if !slices.Equal(got, messages) {
		u.t.Errorf("people were told %q, wanted %q:\n%s", got, messages, u.types("cat told"))
	}
}

// waitsUntil makes a pass that must wait, and name this time as the next start.
func (u *unattended) waitsUntil(next time.Time) {
	u.t.Helper()
	u.startsAt(u.passes(0, "waiting"), next)
}

func (u *unattended) startsAt(status policyStatus, next time.Time) {
	u.t.Helper()
	if !status.NextStart.Equal(next) {
		u.t.Fatalf("the next start is %s, wanted %s: %s", status.NextStart, next, status.Says)
	}
}

func (x *box) keeps(life string) {
	x.t.Helper()
	if now := x.life(); now != life {
		x.t.Fatalf("K3s was process %s, and is %s", life, now)
	}
}

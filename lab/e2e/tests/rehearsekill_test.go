package tests

import (
	"strings"
	"testing"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestRehearsalLeavesNothing: whatever ends a rehearsal at whichever step, the
// next command finds no clone and no open run.
func TestRehearsalLeavesNothing(t *testing.T) {
	t.Parallel()
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk}, local)
	steps := strings.Fields("clone fence stage baseline stop keep swap start gate soak back.stop back.put-back back.start back.gate")
	for _, step := range labtest.Some(1, steps) {
		for _, fault := range labtest.Some(1, []string{"belay", "helper", "power"}) {
			t.Run(step+"="+fault, func(t *testing.T) {
				x.on(t).losesItsRehearsal(step, fault)
			})
		}
	}
	x.run(0, "backup")
	x.tidy()
}

func (x *box) losesItsRehearsal(step, fault string) {
	t, life := x.t, x.life()
	p, _ := x.rehearsesUntil(`"ev":"intent","step":"clone\.` + step + `"`)
	var err error
	switch fault {
	case "belay":
		err = p.Kill(t.Context())
	case "helper":
		_, err = x.n.Must(t.Context(), "pkill", "-KILL", "-f", "belay-helper serve")
	case "power":
		err = x.n.PowerCut(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	r, _ := p.Wait() // it may have been killed
	switch {
	case fault == "power":
		x.boot()
	case fault == "helper" && (r.Code != 1 || !r.Says("the clone was lost")):
		t.Errorf("belay should say that its clone is lost: %s", clip(r.String(), 2000))
	case x.life() != life:
		t.Error("the live K3s was restarted")
	}
	labtest.Until(t, cloneTime, "the helper to finish its step", func() bool {
		return labtest.Must(t, x.n, "sh", "-c", `pgrep -f "[b]elay-helper serve"; true`) == ""
	})
	x.run(0, "report", "--list")
	x.noClone()
	labtest.Must(t, x.n, "test", "!", "-e", belay.NodeState+"/fence")
}

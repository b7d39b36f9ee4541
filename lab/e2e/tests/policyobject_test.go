package tests

import (
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

// TestPolicyObject: Belay takes over from the system-upgrade-controller, then follows an object. A bad release goes
// back once, and the next one commits. Flux and Argo CD judge each state as the API server has it.
func TestPolicyObject(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, labtest.From, lab.Options{})
	u.takesOver()
	u.types("belay auto disable", "rm /etc/belay/policy.yaml")
	expectWords(t, u.run(2, "auto", "enable").Refusal, "there is no policy")

	lines := commandsOf(t, "docs/manual/automate.md", "**As an object**")
	u.types(lines[0])
	u.soonLists("upgradepolicies")
	expectWords(t, u.types(lines[1:]...), "from UpgradePolicy/default")
	u.isJudged("", status.InProgressStatus, "Progressing")
	u.passes(0, "waiting")
	written := u.isJudged("Waiting", status.CurrentStatus, "Healthy")
	u.passes(0, "waiting")
	if again := u.isJudged("Waiting", status.CurrentStatus, "Healthy"); again.GetResourceVersion() != written.GetResourceVersion() || again.GetGeneration() != 1 {
		t.Errorf("a pass without news has changed the object: %v", again)
	}
	expectWords(t, u.types("! sed s/default/other/ policy.yaml | k3s kubectl apply -f -"), "reads only the policy with the name default")

	u.applies(policyWith("channel: http://example.com/stable"))
	u.isJudged("Waiting", status.InProgressStatus, "Progressing")
	u.passes(2, "invalid", "spec.channel")
	u.isJudged("Invalid", status.FailedStatus, "Degraded")

	u.applies(policyWith("channel: stable", "minimumAge: 0s"))
	u.offerBad(bad.Spec{Kind: bad.NoStart, Tag: labtest.To})
	u.needsAHuman()
	u.passes(0, "went-back", labtest.To)
	life := u.life()
	for day := range 10 {
		u.setClock(u.at(day+2, 3))
		u.passes(0, "went-back")
	}
	u.keeps(life)
	u.isJudged("WentBack", status.FailedStatus, "Degraded")

	u.offer(release.Default())
	u.stable.Store(labtest.Next)
	u.put("/etc/belay/checks.yaml", `checks: [{name: till, command: "test ! -e /root/closed", within: 5m}]`)
	p := u.passesUntil("intent", "n1.stop")
	u.types("touch closed")
	u.waitFor("", "outcome", "n1.start", 3*time.Minute)
	u.soonLists("upgradepolicies")
	u.isJudged("Running", status.InProgressStatus, "Progressing")
	u.passes(0, "running", "another reconciliation")
	u.types("rm closed")
	u.policyStatusOf(u.ends(p, 0), "up-to-date")
	u.isJudged("UpToDate", status.CurrentStatus, "Healthy")
	u.runsVersion(labtest.Next)
	u.hasTold("policy waiting", "policy invalid", "ended needs-human", "ended restored", "policy went-back", "ended committed")
}

// needsAHuman: the way back cannot remove a file of the run, until a human has repaired that.
func (u *unattended) needsAHuman() {
	u.t.Helper()
	const interlock = "/etc/systemd/system/k3s.service.d/50-belay-interlock.conf"
	p := u.passesUntil("intent", "n1.start")
	u.types("mount --bind " + interlock + " " + interlock)
	u.policyStatusOf(u.ends(p, 4), "needs-human")
	u.passes(0, "needs-human")
	u.isJudged("NeedsHuman", status.FailedStatus, "Degraded")
	u.types("umount " + interlock)
	u.run(3, "resume")
}

func (x *box) soonLists(resource string) {
	x.t.Helper()
	labtest.Until(x.t, time.Minute, resource+" to be served", func() bool {
		_, err := k3s.Kubectl(x.t.Context(), x.n, "get", resource)
		return err == nil
	})
}

func (u *unattended) isJudged(reason string, byFlux status.Status, byArgo string) *unstructured.Unstructured {
	u.t.Helper()
	text, object := u.kubectl("get", "upgradepolicy", "default", "-o", "json"), &unstructured.Unstructured{}
	if err := object.UnmarshalJSON([]byte(text)); err != nil {
		u.t.Fatal(err)
	}
	flux, err := status.Compute(object)
	if err != nil {
		u.t.Fatal(err)
	}
	if argo := argoHealth(u.t, object.Object); flux.Status != byFlux || argo != byArgo || !strings.Contains(text, reason) {
		u.t.Fatalf("%s\nFlux says %s and Argo CD %s; wanted %s: %s and %s", text, flux.Status, argo, reason, byFlux, byArgo)
	}
	return object
}

// argoHealth runs health.lua without the libraries that Argo CD leaves out.
func argoHealth(t *testing.T, object map[string]any) string {
	t.Helper()
	vm := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer vm.Close()
	lua.OpenBase(vm)
	vm.SetGlobal("obj", luaValue(vm, object))
	if err := vm.DoFile(inRepository(t, "docs/auto/health.lua")); err != nil {
		t.Fatal(err)
	}
	return vm.GetField(vm.Get(-1), "status").String()
}

func luaValue(vm *lua.LState, value any) lua.LValue {
	table := vm.NewTable()
	switch value := value.(type) {
	case string:
		return lua.LString(value)
	case int64:
		return lua.LNumber(value)
	case map[string]any:
		for key, inner := range value {
			table.RawSetString(key, luaValue(vm, inner))
		}
	case []any:
		for _, inner := range value {
			table.Append(luaValue(vm, inner))
		}
	default:
		return lua.LNil
	}
	return table
}

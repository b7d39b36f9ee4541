package tests

import (
	"fmt"
	"strings"
)

const sucDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: plans.upgrade.cattle.io}
spec:
  group: upgrade.cattle.io
  names: {kind: Plan, plural: plans}
  scope: Namespaced
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`

func sucPlan(name, operator, applying string) string {
	return fmt.Sprintf(`---
apiVersion: upgrade.cattle.io/v1
kind: Plan
metadata: {name: %s, namespace: default}
spec:
  concurrency: 1
  cordon: true
  channel: https://update.k3s.io/v1-release/channels/stable
  window: {days: [saturday], startTime: "19:00", endTime: "21:00", timeZone: America/Chicago}
  nodeSelector: {matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: %s}]}
  upgrade: {image: rancher/k3s-upgrade}
status: {latestHash: 4f1e, applying: [%s]}
`, name, operator, applying)
}

// takesOver: the selector of the system-upgrade-controller matches every node before, and none after.
func (u *unattended) takesOver() {
	t := u.t
	selects := func(wanted int) {
		t.Helper()
		for _, plan := range []string{"servers", "agents"} {
			nodes := u.kubectl("get", "nodes", "-o", "name", "-l", "plan.upgrade.cattle.io/"+plan+" notin (disabled,4f1e)")
			if len(strings.Fields(nodes)) != wanted {
				t.Fatalf("the Plan %s selects %q, and not %d nodes", plan, nodes, wanted)
			}
		}
		if blocks := u.run(0, "check", "--fail-on", "never").Says("Plan default/servers selects"); blocks != (wanted > 0) {
			t.Fatalf("with %d selected nodes, belay-other-upgrade-tool says %v", wanted, blocks)
		}
	}
	u.applies(sucDefinition)
	u.soonLists("plans")
	u.applies(sucPlan("servers", "Exists", "n1") + sucPlan("agents", "DoesNotExist", ""))
	expectWords(t, u.run(1, "auto", "import", "--take-over").Refusal, "Plan default/servers is in progress on n1")
	u.applies(sucPlan("servers", "Exists", ""))

	lines := commandsOf(t, "docs/manual/coming-from.md", "**From the system-upgrade-controller**")
	expectWords(t, u.types(lines[0], lines[1]+" --dry-run", "test ! -e /etc/belay/policy.yaml"), "channel: stable", "America/Chicago")
	selects(len(u.nodes()))
	expectWords(t, unwrapped(u.types(lines[1:]...)), "remove the Plans from Git", "Next: Sat")
	selects(0)
}

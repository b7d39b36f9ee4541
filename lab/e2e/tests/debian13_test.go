package tests

import (
	"encoding/json"
	"slices"

	"belay.dev/lab/e2e/cgroup"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/release"
)

// canHaveDebian13 is false for a real K3s on a host with cgroup v1: its kubelet would have no controllers.
func canHaveDebian13() bool { return !release.Real() || cgroup.IsUnified() }

// enablesATimer does so without a reload. The systemd of Debian 13 then says of every unit that it needs one.
func (x *box) enablesATimer() {
	x.t.Helper()
	x.types("for verb in unmask disable enable; do systemctl --no-reload $verb fstrim.timer; done")
	if says := x.types("systemctl show -p NeedDaemonReload --value k3s"); canHaveDebian13() && says != "yes" {
		x.t.Fatalf("systemd should ask for a reload, and says %q", says)
	}
}

// editedUnitBlocks leaves the unit edited.
func (x *box) editedUnitBlocks() {
	x.t.Helper()
	x.types("sed -i s/RestartSec=5s/RestartSec=6s/ " + k3s.UnitOf(x.n))
	r := x.run(1, "check")
	var said struct{ Findings []finding }
	err := json.Unmarshal([]byte(r.Stdout), &said)
	if err != nil || !slices.Contains(said.Findings, finding{"belay-unit-changed-since-start", "yes"}) {
		x.t.Errorf("the edited unit is not found (%v): %s", err, clip(r.String(), 3000))
	}
}

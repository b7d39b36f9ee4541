package cgroup

import (
	"os"
	"path/filepath"
)

// logCPUTime adds a group's CPU time to that of the running test stage (xtask/stages/src/cpu.rs). The figure only balances the
// parts of the suite, so an error must not prevent the removal of a node.
func logCPUTime(dir string) {
	stat, err := os.ReadFile(filepath.Join(dir, "cpu.stat"))
	if err != nil {
		return
	}
	if log, err := os.OpenFile(os.Getenv("BELAY_CPU_LOG"), os.O_WRONLY|os.O_APPEND, 0); err == nil {
		_, _ = log.Write(stat)
		_ = log.Close()
	}
}

package busy

import (
	"fmt"
	"os"
	"strings"
	"time"

	"belay.dev/lab/e2e/node"
)

// peaks are in KB: of each program, and of all that ran on one node at the same time.
type peaks struct{ belay, helper, node int }

// watch raises the peaks by the processes that begin on these nodes until stop. The kernel remembers the peak of a process
// only while it lives, so what one takes after the last look can be missed.
func (p *peaks) watch(nodes []*node.Node, every time.Duration) (stop func()) {
	spaces := map[string]bool{}
	for _, n := range nodes {
		if leader, err := n.Leader(); err == nil {
			spaces[spaceOf(fmt.Sprint(leader))] = true
		}
	}
	older := map[string]bool{}
	for _, pid := range processes() {
		older[pid] = true
	}
	end := make(chan struct{})
	go func() {
		for {
			select {
			case <-end:
				return
			case <-time.After(every):
				p.look(spaces, older)
			}
		}
	}()
	return func() { end <- struct{}{} }
}

func (p *peaks) look(spaces, older map[string]bool) {
	sums := map[string]int{}
	for _, pid := range processes() {
		if older[pid] {
			continue
		}
		space := spaceOf(pid)
		if !spaces[space] || isOnlyForked(pid) {
			continue
		}
		status, _ := os.ReadFile("/proc/" + pid + "/status")
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var name string
		var kb int
		_, _ = fmt.Sscanf(string(status), "Name: %s", &name)
		_, _ = fmt.Sscan(rest, &kb) // a process that has ended has none
		switch name {
		case "belay":
			p.belay = max(p.belay, kb)
		case "belay-helper":
			p.helper = max(p.helper, kb)
		default:
			continue
		}
		sums[space] += kb
		p.node = max(p.node, sums[space])
	}
}

// isOnlyForked is true of a child that has not started its program yet, and so shows the name and memory of its parent.
func isOnlyForked(pid string) bool {
	const forkedWithoutExec = 0x40
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	flags := 0
	if fields := strings.Fields(string(stat)); len(fields) > 8 {
		_, _ = fmt.Sscan(fields[8], &flags)
	}
	return flags&forkedWithoutExec != 0
}

func spaceOf(pid string) string {
	space, _ := os.Readlink("/proc/" + pid + "/ns/pid")
	return space
}

func processes() (pids []string) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if name := entry.Name(); name[0] >= '1' && name[0] <= '9' {
			pids = append(pids, name)
		}
	}
	return pids
}

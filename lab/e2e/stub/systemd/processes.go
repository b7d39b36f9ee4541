package systemd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// waiting names each of these processes that is still there, with its state
// and the system call in which it waits. It shows why a command did not end.
func waiting(names ...string) string {
	var all strings.Builder
	for _, name := range names {
		processes(name, func(pid int) {
			proc := filepath.Join("/proc", fmt.Sprint(pid))
			argv, _ := os.ReadFile(filepath.Join(proc, "cmdline"))
			fmt.Fprintf(&all, "%d %s", pid, strings.ReplaceAll(string(argv), "\x00", " "))
			tasks, _ := os.ReadDir(filepath.Join(proc, "task"))
			for _, task := range tasks {
				at, _ := os.ReadFile(filepath.Join(proc, "task", task.Name(), "wchan"))
				call, _ := os.ReadFile(filepath.Join(proc, "task", task.Name(), "syscall"))
				fmt.Fprintf(&all, "; %s in %s", strings.TrimSpace(string(call)), at)
			}
			all.WriteByte('\n')
		})
	}
	return all.String()
}

// processes calls each with the pid of every process of that name.
func processes(name string, each func(pid int)) {
	dirs, _ := os.ReadDir("/proc")
	for _, d := range dirs {
		var pid int
		if _, err := fmt.Sscanf(d.Name(), "%d", &pid); err != nil || pid == 1 {
			continue
		}
		comm, err := os.ReadFile(filepath.Join("/proc", d.Name(), "comm"))
		if err != nil || strings.TrimSpace(string(comm)) != name {
			continue
		}
		// A dead one that nobody has buried is no process.
		stat, err := os.ReadFile(filepath.Join("/proc", d.Name(), "stat"))
		if err != nil || strings.Contains(string(stat), ") Z ") {
			continue
		}
		each(pid)
	}
}

func anybody(names ...string) bool {
	found := false
	for _, name := range names {
		processes(name, func(int) { found = true })
	}
	return found
}

func killAll(name string) {
	processes(name, func(pid int) { _ = syscall.Kill(pid, syscall.SIGKILL) })
}

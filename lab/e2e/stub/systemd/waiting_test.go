package systemd

import (
	"os/exec"
	"strings"
	"testing"
	"time"
)

// TestAProcessThatHangsIsNamed: a command that does not end leaves nothing else
// to find its cause by.
func TestAProcessThatHangsIsNamed(t *testing.T) {
	c := exec.Command("sleep", "61.5")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	}()
	// A process that has just begun has no arguments yet.
	got := ""
	for end := time.Now().Add(20 * time.Second); !strings.Contains(got, "sleep 61.5 ; ") && time.Now().Before(end); time.Sleep(time.Millisecond) {
		got = waiting("sleep")
	}
	if !strings.Contains(got, "sleep 61.5 ; ") {
		t.Errorf("the process is not named: %q", got)
	}
	if got := waiting("no-such-program"); got != "" {
		t.Errorf("nothing hangs, but it says %q", got)
	}
}

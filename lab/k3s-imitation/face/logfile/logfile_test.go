package logfile

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestMain is both processes: the one that systemd knows, and the one that works.
func TestMain(m *testing.M) {
	switch file := os.Getenv("LOGFILE_TEST"); {
	case file == "":
		os.Exit(m.Run())
	case Wanted(file):
		code, err := Keep(file, false, append([]string{"server"}, os.Args[1:]...))
		if err != nil {
			panic(err)
		}
		os.Exit(code)
	default:
		title, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", os.Getppid()))
		fmt.Printf("I am %s, systemd is at %q, and over me is %q\n", os.Args, os.Getenv("NOTIFY_SOCKET"), strings.Trim(string(title), "\x00"))
		os.Exit(7)
	}
}

func TestTheProcessThatSystemdKnowsSaysReadyAndKeepsTheLog(t *testing.T) {
	dir := t.TempDir()
	socket, file := filepath.Join(dir, "s"), filepath.Join(dir, "k3s.log")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	k3s := exec.Command(self, "--debug")
	k3s.Env = append(os.Environ(), "LOGFILE_TEST="+file, "NOTIFY_SOCKET="+socket)
	out, _ := k3s.CombinedOutput()
	if code := k3s.ProcessState.ExitCode(); code != 7 || len(out) > 0 {
		t.Errorf("exit %d, and it said %q", code, out)
	}
	if err := systemd.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	said := make([]byte, 100)
	if n, _, err := systemd.ReadFrom(said); err != nil || string(said[:n]) != "READY=1\n" {
		t.Errorf("systemd heard %q, %v", said[:n], err)
	}
	log, err := os.ReadFile(file)
	want := fmt.Sprintf("I am [k3s server --debug], systemd is at \"\", and over me is %q\n", self+" init")
	if err != nil || string(log) != want {
		t.Errorf("the log is %q, %v; want %q", log, err, want)
	}
}

// Package logfile is what K3s does with `log:`: it runs itself once more, and
// writes to the file what that process says (pkg/cli/cmds/log_linux.go).
package logfile

import (
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"github.com/coreos/go-systemd/v22/daemon"
	"gopkg.in/natefinch/lumberjack.v2"
)

// reexecuted is set for the process that does the work.
const reexecuted = "_K3S_LOG_REEXEC_"

// Wanted says whether there is a file, and this is not yet the process that works.
func Wanted(file string) bool { return file != "" && os.Getenv(reexecuted) == "" }

// Keep is what the process that systemd knows does then: it says READY when its
// child has begun, and returns the child's exit code. also: what the child says
// goes to standard error as well.
func Keep(file string, also bool, args []string) (int, error) {
	// What came from the command line lies where the title is written.
	file = strings.Clone(file)
	argv := []string{"k3s"}
	for _, arg := range args {
		argv = append(argv, strings.Clone(arg))
	}
	setTitle(os.Args[0] + " init")
	var out io.Writer = &lumberjack.Logger{Filename: file, MaxSize: 50, MaxBackups: 3, MaxAge: 28, Compress: true}
	if also {
		out = io.MultiWriter(out, os.Stderr)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	child := exec.CommandContext(ctx, "/proc/self/exe")
	child.Args = argv
	child.Env = append(os.Environ(), reexecuted+"=true", "NOTIFY_SOCKET=")
	child.Stdout, child.Stderr = out, out
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM, Setpgid: true}
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGINT) }
	runtime.LockOSThread() // the signal comes when the thread that forked ends
	if err := child.Start(); err != nil {
		return 1, err
	}
	_, _ = daemon.SdNotify(true, "READY=1\n") // K3s does not care either
	_ = child.Wait()                          // how it ended is its exit code
	return child.ProcessState.ExitCode(), nil
}

// setTitle writes over the arguments that a process list shows: Go's os.Args
// point into the memory that the kernel reads them from.
func setTitle(title string) {
	length := len(os.Args)
	for _, arg := range os.Args {
		length += len(arg)
	}
	shown := unsafe.Slice(unsafe.StringData(os.Args[0]), length)
	name := []byte(title) // of its own: os.Args[0] is written over
	clear(shown)
	copy(shown[:length-1], name)
}

// Package vm runs a virtual machine in QEMU's software emulation. It has no network: the host types its commands through a
// virtio port.
package vm

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// With -icount the machine's clock counts instructions while it works, so a slow host lets none of its deadlines pass.
// With cx16, QEMU 7.2 can leave wrong flags after cmpxchg16b, and the kernel panics.
const hardware = `-accel tcg -icount shift=0 -smp 1 -m 1024 -nodefaults -display none -nic none -kernel grub.img
	-drive if=none,id=system,file=system.img,format=raw,cache=unsafe -device nvme,drive=system,serial=system,bootindex=1
	-drive if=virtio,file=empty.img,format=raw,cache=unsafe -device virtio-rng -cpu qemu64,+rdrand,-cx16
	-chardev file,id=console,path=console,append=on -serial chardev:console
	-chardev stdio,id=host -device virtio-serial,max_ports=2 -device virtserialport,chardev=host,name=host`

// patience is how long the machine may take for a boot or a script.
const patience = 15 * time.Minute

// booted is what the machine says once after each boot.
const booted = "booted"

// Machine is a virtual machine with its disks.
type Machine struct {
	dir  string
	qemu *exec.Cmd
	to   io.Writer
	from *bufio.Reader
}

// Boot switches it on, and waits until it takes commands.
func (m *Machine) Boot() error {
	qemu := exec.Command("qemu-system-x86_64", strings.Fields(hardware)...)
	qemu.Dir, qemu.Stderr = m.dir, os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	to, err := qemu.StdinPipe()
	if err != nil {
		return err
	}
	from, err := qemu.StdoutPipe()
	if err != nil {
		return err
	}
	if err := qemu.Start(); err != nil {
		return fmt.Errorf("%w; run: ./dev install qemu", err)
	}
	m.qemu, m.to, m.from = qemu, to, bufio.NewReader(from)
	return m.awaitBoot()
}

// Kill ends QEMU at once. What the machine's kernel has not written to a disk is lost.
func (m *Machine) Kill() {
	if m.qemu != nil {
		_ = m.qemu.Process.Kill()
		_ = m.qemu.Wait()
		m.qemu = nil
	}
}

// Run runs a script with `sh -e`, and returns its exit code and all that it printed.
func (m *Machine) Run(script string) (int, string, error) {
	answer, err := m.ask(script)
	if err != nil {
		return 0, "", err
	}
	if answer == booted {
		return 0, "", errors.New("the machine has rebooted")
	}
	first, output, _ := strings.Cut(answer, "\n")
	code, err := strconv.Atoi(first)
	return code, output, err
}

// RebootBy runs a script that reboots the machine, and waits until it is back. The shutdown may cut the script off.
func (m *Machine) RebootBy(script string) error {
	answer, err := m.ask(script)
	if err != nil || answer == booted {
		return err
	}
	if !strings.HasPrefix(answer, "0\n") {
		return fmt.Errorf("instead of a reboot: exit %s", answer)
	}
	return m.awaitBoot()
}

// Console is what the kernel and systemd have printed in all boots.
func (m *Machine) Console() string {
	text, _ := os.ReadFile(filepath.Join(m.dir, "console"))
	return string(text)
}

func (m *Machine) awaitBoot() error {
	answer, err := m.answer()
	if err == nil && answer != booted {
		return fmt.Errorf("instead of a boot: %s", answer)
	}
	return err
}

func (m *Machine) ask(script string) (string, error) {
	if _, err := io.WriteString(m.to, script+"\x00"); err != nil {
		return "", fmt.Errorf("the machine is off: %w", err)
	}
	return m.answer()
}

func (m *Machine) answer() (string, error) {
	qemu := m.qemu.Process
	defer time.AfterFunc(patience, func() { _ = qemu.Kill() }).Stop()
	answer, err := m.from.ReadString(0)
	if err != nil {
		return "", fmt.Errorf("the machine has ended, or was silent for %s: %w", patience, err)
	}
	return strings.TrimSuffix(answer, "\x00"), nil
}

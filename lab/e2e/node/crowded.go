package node

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// fewWakeUps saves an idle server a third of its processor time: its programs wake no second processor, and their timers fire together.
const fewWakeUps = `[Manager]
DefaultEnvironment=GOMAXPROCS=1
TimerSlackNSec=2ms
`

// spareProcessors is for `./dev test --all` and the shares, where about ten nodes share two processors. On a machine
// that small, every test needs it: three servers alone can saturate the CPUs, and then lose their leader elections.
func (n *Node) spareProcessors() error {
	isSmallTestMachine := testing.Testing() && runtime.NumCPU() <= 2
	if os.Getenv("BELAY_LAB_SAMPLE") == "" && !isSmallTestMachine {
		return nil
	}
	dir := filepath.Join(n.upper(), "etc/systemd/system.conf.d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "lab-crowded.conf"), []byte(fewWakeUps), 0o644)
}

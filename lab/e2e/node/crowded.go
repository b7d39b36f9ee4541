package node

import (
	"os"
	"path/filepath"
)

// fewWakeUps saves an idle server a third of its processor time: its programs wake no second processor, and their timers fire together.
const fewWakeUps = `[Manager]
DefaultEnvironment=GOMAXPROCS=1
TimerSlackNSec=2ms
`

// spareProcessors is for `./dev test --all` and the shares, where about ten nodes share two processors.
func (n *Node) spareProcessors() error {
	if os.Getenv("BELAY_LAB_SAMPLE") == "" {
		return nil
	}
	dir := filepath.Join(n.upper(), "etc/systemd/system.conf.d")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "lab-crowded.conf"), []byte(fewWakeUps), 0o644)
}

// Package dns gives the Service kube-dns a data path on a node whose pods have no
// containers, and has a visitor that asks it.
package dns

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/node"
)

// Address is that of the Service.
const Address = "10.43.0.10"

//go:embed service/main.go
var source []byte

const unit = `[Service]
ExecStartPre=ip address replace ` + Address + `/32 dev lo
ExecStart=/opt/lab-dns https://127.0.0.1:%d
Restart=always

[Install]
WantedBy=multi-user.target
`

// Install starts the unit lab-dns, now and at each boot.
func Install(ctx context.Context, n *node.Node) error {
	program, err := build(ctx)
	if err != nil {
		return err
	}
	if err := n.PutFile(ctx, program, "/opt/lab-dns", 0o755); err != nil {
		return err
	}
	port := 6443
	if n.Server != "" {
		port = 6444 // an agent's way to its servers
	}
	if err := n.PutString(ctx, "/etc/systemd/system/lab-dns.service", 0o644, fmt.Sprintf(unit, port)); err != nil {
		return err
	}
	_, err = n.Must(ctx, "systemctl", "enable", "--quiet", "--now", "lab-dns")
	return err
}

var building sync.Mutex

// build keeps the program by the hash of its source.
func build(ctx context.Context) (string, error) {
	building.Lock()
	defer building.Unlock()
	program := filepath.Join(cache.Launchers(), fmt.Sprintf("dns-%.8x", sha256.Sum256(source)))
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	if err := os.MkdirAll(cache.Launchers(), 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(cache.Launchers(), "build")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "main.go"), source, 0o644); err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", "dns", "main.go")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the lab's DNS: %w\n%s", err, text)
	}
	return program, os.Rename(filepath.Join(dir, "dns"), program)
}

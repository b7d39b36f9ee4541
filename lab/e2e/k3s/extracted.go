package k3s

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"belay.dev/lab/e2e/cache"
	"belay.dev/lab/e2e/node"
	"belay.dev/lab/e2e/release"
)

// copyExtracted gives a new node what its release has extracted on an earlier one. A copy takes a fraction of the processor time.
// It is only for samples, and only for the first release of a node: Belay's upgrades extract as always.
func copyExtracted(ctx context.Context, n *node.Node, releases release.Dir, tag string) error {
	if os.Getenv("BELAY_LAB_SAMPLE") == "" || releases != release.Default() || release.Real() {
		return nil
	}
	onNode, err := n.HostPath(DataDir + "/data")
	if err != nil {
		return err
	}
	kept, err := keepExtracted(ctx, n, tag, onNode)
	if _, absent := os.Stat(onNode); err != nil || absent == nil {
		return err
	}
	return copyFolder(ctx, kept, onNode)
}

// keepExtracted returns the folder in the cache. If that lacks this build of the tag, the node extracts it.
func keepExtracted(ctx context.Context, n *node.Node, tag, onNode string) (string, error) {
	binary, err := os.Open(filepath.Join(release.Default().Folder(tag), "k3s"))
	if err != nil {
		return "", err
	}
	defer binary.Close()
	if err := syscall.Flock(int(binary.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	built, err := binary.Stat()
	if err != nil {
		return "", err
	}
	ofTag := filepath.Join(cache.Dir(), "extracted", tag)
	kept := filepath.Join(ofTag, fmt.Sprint(built.ModTime().UnixNano()))
	if _, err := os.Stat(kept); err == nil {
		return kept, nil
	}
	if _, err := n.Must(ctx, Binary, "check-config"); err != nil {
		return "", err
	}
	if err := os.RemoveAll(ofTag); err != nil {
		return "", err
	}
	if err := os.MkdirAll(ofTag, 0o755); err != nil {
		return "", err
	}
	if err := copyFolder(ctx, onNode, kept+".new"); err != nil {
		return "", err
	}
	return kept, os.Rename(kept+".new", kept)
}

func copyFolder(ctx context.Context, from, to string) error {
	if out, err := exec.CommandContext(ctx, "cp", "-a", "-T", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("cp %s: %w\n%s", from, err, out)
	}
	return nil
}

// ResetIptablesLinks undoes what a start has changed in bin/aux. Belay up to commit 83a19aaf takes that change for damage.
func ResetIptablesLinks(ctx context.Context, nodes []*node.Node) error {
	script := `for link in ` + DataDir + `/data/*/bin/aux/ip*tables; do
		for end in '' -save -restore; do [ ! -L "$link" ] || ln -sfn iptables-detect.sh "$link$end"; done
	done`
	for _, n := range nodes {
		if _, err := n.Must(ctx, "sh", "-ec", script); err != nil {
			return err
		}
	}
	return nil
}

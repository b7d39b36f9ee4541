package k3s

import (
	"context"

	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/node"
)

// prepare makes what an administrator makes before the first start. The mount
// is one of the whole disk, lost+found included, and comes back at each boot.
func prepare(ctx context.Context, n *node.Node, l layout.Layout) error {
	const db = DataDir + "/server/db"
	script := map[layout.Layout]string{
		layout.Linked:   `mkdir -p -m 700 "$2" "${1%/*}" && ln -s "$2" "$1"`,
		layout.Mounted:  `mkdir -p -m 700 "$1" && printf %s "$4" >>/etc/fstab && systemctl daemon-reload && mount "$1"`,
		layout.Endpoint: `mkdir -p -m 700 "${3%/*}"`,
	}[l]
	if script == "" {
		return nil
	}
	_, err := n.Must(ctx, "sh", "-c", script, "layout", db, layout.Directory, layout.File, l.Mount(db))
	return err
}

package k3s

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"belay.dev/lab/e2e/image"
	"belay.dev/lab/e2e/node"
)

// Images are archives in agent/images. K3s imports them at every start, and its
// kubelet waits for all but the last.
type Images struct {
	Archives int
	// KB is the size of each.
	KB int
	// Each is how long the bench's K3s takes for one. A real one takes what it
	// needs, so a test that runs there as well asks for more bytes.
	Each time.Duration
}

func (i Images) put(ctx context.Context, n *node.Node) error {
	if i.Archives == 0 {
		return nil
	}
	const dir = DataDir + "/agent/images/"
	var size int
	for number := range i.Archives {
		content := make([]byte, i.KB<<10)
		_, _ = rand.Read(content) // never fails; nothing can be shared or packed
		name := fmt.Sprintf("lab-%d", number+1)
		packed, err := image.Archive("docker.io/library/"+name+":lab", "data", content)
		if err != nil {
			return err
		}
		size = len(packed)
		if err := n.Put(ctx, dir+name+".tar", 0o644, bytes.NewReader(packed)); err != nil {
			return err
		}
	}
	if i.Each == 0 {
		return nil
	}
	pace := float64(size) / i.Each.Seconds()
	return n.PutString(ctx, dir+".bytes-per-second", 0o644, fmt.Sprintf("%.0f\n", max(pace, 1)))
}

package busy

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/node"
)

// stored is the kind of a server's datastore, and the size of its main file.
func stored(n *node.Node) (kind k3s.Datastore, mb int, err error) {
	db, err := n.HostPath(k3s.DataDir + "/server/db/")
	if err != nil {
		return kind, 0, err
	}
	kind = k3s.Etcd
	file, err := os.Stat(db + "etcd/member/snap/db")
	if err != nil {
		kind = k3s.SQLite
		if file, err = os.Stat(db + "state.db"); err != nil {
			return kind, 0, err
		}
	}
	return kind, int(file.Size() >> 20), nil
}

// fill writes until the datastore has the size. A server that is overrun gets five minutes to recover.
func fill(ctx context.Context, n *node.Node, a api, wanted int) error {
	wrote := time.Now()
	for next := 100; ctx.Err() == nil; {
		_, mb, err := stored(n)
		if err != nil || mb >= wanted {
			return err
		}
		if mb >= next {
			progress("filled to %d of %d MB", mb, wanted)
			next = mb + 100
		}
		add := addApplication
		// Each server keeps all objects but Events in memory, several times. One machine does not hold that for three and a clone.
		if mb >= wanted/10 {
			add = addEvent
		}
		switch err := add(ctx, a); {
		case err == nil:
			wrote = time.Now()
		case time.Since(wrote) > 5*time.Minute:
			return fmt.Errorf("fill the datastore beyond %d MB: %w", mb, err)
		default:
			progress("a write failed: %v", err)
			time.Sleep(5 * time.Second)
		}
	}
	return ctx.Err()
}

// addApplication writes a Secret like the record of a large chart, which does not compress, and four ConfigMaps of 2 KB.
func addApplication(ctx context.Context, a api) error {
	record := make([]byte, 512<<10)
	rand.Read(record)
	err := a.write(ctx, http.MethodPost, secrets, object{metadata{GenerateName: "record-"}, map[string][]byte{"record": record}})
	for i := 0; i < 4 && err == nil; i++ {
		err = a.write(ctx, http.MethodPost, configMaps, object{metadata{GenerateName: "settings-"}, text(2048)})
	}
	return err
}

func addEvent(ctx context.Context, a api) error {
	event := fmt.Appendf(nil, `{"metadata":{"generateName":"trace-"},"involvedObject":{"namespace":%q},"message":%q}`, namespace, text(512 << 10)["text"])
	_, err := a.send(ctx, http.MethodPost, events, "PartialObjectMetadata", event)
	return err
}

// text is new each time, because the API server does not store an update that changes nothing.
func text(size int) map[string]string {
	word := rand.Text()
	return map[string]string{"text": strings.Repeat(word, size/len(word))}
}

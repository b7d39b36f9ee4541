package tests

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/labtest"
)

// token is part of an address, and must not get anywhere else.
const token = "s3cret-t0ken"

// inbox is a server on the node that keeps what Belay tells people. It never
// answers at /silent.
type inbox struct {
	mu       sync.Mutex
	received []told
}

type told struct {
	path                    string
	Event, Run, State, Text string
}

// tells has Belay on the node tell this inbox how its runs end.
func (x *box) tells() *inbox {
	x.t.Helper()
	in := &inbox{}
	l, err := x.n.Listen("127.0.0.1:8099")
	if err != nil {
		x.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/silent" {
			<-r.Context().Done()
			return
		}
		in.receive(r)
	})}
	go func() { _ = server.Serve(l) }()
	x.t.Cleanup(func() { _ = server.Close() })
	config := `notify:
  - webhook: http://127.0.0.1:8099/hook/` + token + `
  - healthchecks: http://127.0.0.1:8099/alive
  - webhook: http://127.0.0.1:8099/silent
`
	if err := x.n.PutString(x.t.Context(), "/etc/belay/notify.yaml", 0o600, config); err != nil {
		x.t.Fatal(err)
	}
	return in
}

func (in *inbox) receive(r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	one := told{path: r.URL.Path, Text: string(body)}
	_ = json.Unmarshal(body, &one)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.received = append(in.received, one)
}

// of gives what a path has received.
func (in *inbox) of(path string) (found []told) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, one := range in.received {
		if one.path == path {
			found = append(found, one)
		}
	}
	return found
}

// upgradesAndTells: the end of a run is told, a server that never answers
// changes nothing, and the address stays a secret.
func (x *box) upgradesAndTells() *belay.Report {
	t := x.t
	in := x.tells()
	if r := x.run(1, "notify"); !r.Says("no response within") {
		t.Errorf("belay notify: %s", r)
	}
	labtest.Must(t, x.n, "chmod", "644", "/etc/belay/notify.yaml")
	if r := x.run(2, "upgrade", "--to", labtest.To, "--yes"); !r.Says("chmod 600 /etc/belay/notify.yaml") {
		t.Errorf("with addresses that everybody can read: %s", r)
	}
	labtest.Must(t, x.n, "chmod", "600", "/etc/belay/notify.yaml")

	r := x.run(0, "upgrade", "--to", labtest.To, "--soak", "1s", "--yes")
	if !strings.Contains(r.Stdout, "webhook at 127.0.0.1 was not notified") {
		t.Errorf("the report does not say who was not told: %s", clip(r.Stdout, 3000))
	}
	hook := in.of("/hook/" + token)
	if last := hook[len(hook)-1]; last.Event != "ended" || last.State != "committed" || last.Run != r.Report.Run {
		t.Errorf("the webhook got %+v", last)
	}
	if begun, ended := in.of("/alive/start"), in.of("/alive"); len(begun) != 1 || len(ended) != 2 {
		t.Errorf("healthchecks heard of %d beginnings and %d ends", len(begun), len(ended))
	}
	if found := labtest.Must(t, x.n, "sh", "-c", `grep -rl `+token+` /var/lib/belay; journalctl --no-pager | grep `+token+`; true`); found != "" {
		t.Errorf("the secret got into %s", found)
	}
	return r.Report
}

// waitForEvent waits until the webhook has heard of an event.
func (in *inbox) waitForEvent(t *testing.T, event string, limit time.Duration) told {
	t.Helper()
	var found told
	labtest.Until(t, limit, "the message `"+event+"`", func() bool {
		for _, one := range in.of("/hook/" + token) {
			if one.Event == event {
				found = one
				return true
			}
		}
		return false
	})
	return found
}

package oracle

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
)

func TestHarmToBystanders(t *testing.T) {
	const pod, route = "shop/history-1", "ingressroutes.traefik.io shop/web"
	runs := func(output string) func(*Sight) {
		return func(s *Sight) {
			if err := s.AddMachine(t.Context(), "n1", func(context.Context, ...string) (string, error) { return output, nil }); err != nil {
				t.Fatal(err)
			}
		}
	}
	has := func(uid, boot, image string, restarts int) func(*Sight) {
		return func(s *Sight) {
			s.Pods[pod] = SeenPod{uid, "n1", boot, true, []SeenContainer{{Name: "main", ImageID: image, RestartCount: restarts}}}
		}
	}
	sight := func() *Sight {
		s := &Sight{
			Bystanders: Bystanders{map[string]SeenPod{}, map[string]SeenMachine{}},
			Objects:    Inventory{route: json.RawMessage(`{"metadata": {"namespace": "shop", "uid": "1"}}`)},
		}
		has("1", "boot", "a", 0)(s)
		runs("boot\ntunnel.service loaded active running\nuser@0.service loaded active running")(s)
		return s
	}
	losesRoute := func(s *Sight) { delete(s.Objects, route) }
	const done, failed = `"result": "committed"`, `"result": "restored"`
	for _, row := range []struct {
		name, report string
		change       func(*Sight)
		want         string
	}{
		{"a login ends", done, runs("boot\ntunnel.service loaded active running"), ""},
		{"a unit stays stopped", done, runs("boot\n"), "tunnel.service no longer runs on n1"},
		{"a pod is replaced", done, has("2", "boot", "a", 0), "the pod shop/history-1 was deleted"},
		{"its node is drained", done + `, "per-node": [{"report": {"steps": [{"id": "n1.drain"}]}}]`, has("2", "boot", "a", 0), ""},
		{"another node is drained", done + `, "steps": [{"id": "n2.drain"}]`, has("2", "boot", "a", 0), "was deleted"},
		{"an image changes", done, has("1", "boot", "b", 0), "ImageID:b"},
		{"a container restarts", done, has("1", "boot", "a", 1), "RestartCount:1"},
		{"the power fails", done, has("1", "next", "a", 1), ""},
		{"an object is deleted", done, losesRoute, route + " was deleted"},
		{"a rollback hides that", failed + `, "vanished": {"objects": []}`, losesRoute, route + " was deleted"},
		{"a rollback admits it", failed + `, "vanished": {"objects": [{"uid": "1"}]}`, losesRoute, ""},
	} {
		after := sight()
		row.change(after)
		harm, err := Harm([]byte(reportHead+row.report+"}"), Truth{Before: sight(), After: after})
		if got := strings.Join(harm, "\n"); err != nil || (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
			t.Errorf("%s: wanted %q, got %v: %s", row.name, row.want, err, got)
		}
	}
}

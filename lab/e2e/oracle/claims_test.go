package oracle

import (
	"encoding/json"
	"strings"
	"testing"

	"belay.dev/lab/e2e/oracle/advisory"
)

const (
	oldTag, newTag = "v1.36.2+k3s1", "v1.36.3+k3s1"
	traefik        = "Deployment kube-system/traefik"

	reportHead = `{"belay": "report/v1", "cluster": "c1", "goal": "upgrade", "nodes": ["n1"], "from": "v1.36.2+k3s1", "to": "v1.36.3+k3s1",`
	committed  = reportHead + `"result": "committed", "verdict": "The upgrade succeeded. n1 passed all health checks.", "next": ["nothing."],
		"add-ons": [{"workload": "Deployment kube-system/traefik", "images": ["docker.io/rancher/mirrored-library-traefik:3.7.8"]}],
		"advisories": {"closes": [{"id": "MENDED"}], "leaves": [{"id": "STAYS"}], "opens": [], "counted": [
			{"component": "k3s", "from": "1.36.2+k3s1", "to": "1.36.3+k3s1"}, {"component": "kubernetes", "from": "1.36.2", "to": "1.36.3"},
			{"component": "traefik", "from": "3.7.4", "to": "3.7.8"}]}}`
	restored = reportHead + `"result": "restored", "verdict": "n1 is healthy.", "next": ["to reapply: kubectl apply -f lost"],
		"lost": {"saved": {"objects": 1, "command": "kubectl apply -f lost"}, "objects": [
			{"resource": "deployments", "namespace": "shop", "name": "late", "change": "created", "by": "user"},
			{"resource": "configmaps", "namespace": "kube-system", "name": "belay-canary", "change": "created", "by": "system"}]}}`
)

// leftOpen is the true report of an upgrade in which Traefik stayed.
var leftOpen = strings.NewReplacer(
	`succeeded. n1 passed all health checks."`, `finished. Left open: Traefik.", "left-open": [{"what": "add-on", "name": "traefik", "says": "Traefik"}]`,
	"nothing.", "look after Traefik.", "3.7.8", "3.7.4", `[{"id": "MENDED"}], "leaves": [`, `[], "leaves": [{"id": "MENDED"}, `,
).Replace(committed)

func sightOf(tag, ofTraefik string) *Sight {
	images := []string{"mirrored-library-traefik:" + ofTraefik}
	return &Sight{
		Cluster: "c1", API: tag, Nodes: map[string]SeenNode{"n1": {KubeletVersion: tag}},
		AddOns:  map[string]SeenAddOn{traefik: {"traefik", images, images}},
		Charts:  map[string]SeenChart{"traefik": {Wants: tag, Has: tag, Status: "deployed"}},
		Objects: Inventory{"configmaps shop/prices": json.RawMessage(`{"data":{"tea":"2"}}`)},
	}
}

func TestJudgeOfReports(t *testing.T) {
	list, err := advisory.Read("testdata")
	if err != nil {
		t.Fatal(err)
	}
	plant := func(report, truth, lie string) string {
		if !strings.Contains(report, truth) {
			t.Fatalf("the report lacks %s", truth)
		}
		return strings.Replace(report, truth, lie, 1)
	}
	with := func(s *Sight, change func(*Sight)) *Sight { change(s); return s }
	arrived, stayed := func() *Sight { return sightOf(newTag, "3.7.8") }, func() *Sight { return sightOf(newTag, "3.7.4") }
	back := func() *Sight { return sightOf(oldTag, "3.7.4") }
	chart := func(c SeenChart) func(*Sight) { return func(s *Sight) { s.Charts["traefik"] = c } }
	rehearsed := plant(restored, `"upgrade", "nodes": ["n1"]`, `"rehearse", "nodes": ["clone"]`)
	silent := plant(leftOpen, ` Left open: Traefik.", "left-open": [{"what": "add-on", "name": "traefik", "says": "Traefik"}]`, `"`)
	leftOut := plant(committed, `checks.", "next": ["nothing."]`,
		`checks. Left out: a1.", "next": ["upgrade a1"], "left-open": [{"what": "node", "name": "a1", "says": "a1 was left out"}]`)
	withAgent := func(s *Sight) { s.Nodes["a1"] = SeenNode{KubeletVersion: newTag} }
	withoutObjects := func(s *Sight) { clear(s.Objects) }
	restoredWith := func(field string) string { return plant(restored, `"lost": {`, field+`, "lost": {`) }

	for _, row := range []struct {
		name, report string
		after        *Sight
		want         string // empty: the report is true
	}{
		{"a true commit", committed, arrived(), ""},
		{"a true rollback", restored, back(), ""},
		{"a true rehearsal", rehearsed, back(), ""},
		{"an add-on that is left open", leftOpen, stayed(), ""},
		{"the verdict names it without a list", plant(leftOpen, "Left open:", "The cluster is not healthy yet:"), stayed(), ""},
		{"a pinned add-on", silent, with(stayed(), chart(SeenChart{Status: "deployed", Pinned: true})), ""},
		{"a node that is left out", leftOut, with(arrived(), withAgent), ""},
		{"a rollback that admits a problem", plant(restored, "is healthy", "is not healthy yet"), sightOf(oldTag, "3.7.8"), ""},
		{"a binary-only rollback keeps a deletion", restoredWith(`"went-back-by": "binary"`), with(back(), withoutObjects), ""},
		{"other servers keep the new add-on", restoredWith(`"per-node": [{"node": "n1", "from": "` + oldTag + `", "result": "restored"}]`),
			sightOf(oldTag, "3.7.8"), ""},

		{"another cluster", plant(committed, "c1", "c2"), arrived(), "about c2"},
		{"the old version runs", committed, back(), `n1 runs "v1.36.2+k3s1"`},
		{"the new version runs", restored, arrived(), "the API is of v1.36.3"},
		{"a rehearsal has changed the server", rehearsed, arrived(), "the live API"},
		{"a node is behind", committed, with(arrived(), func(s *Sight) { s.Nodes["a1"] = SeenNode{KubeletVersion: oldTag} }), "a1 still runs"},
		{"an image that does not run", committed, stayed(), "runs [mirrored-library-traefik:3.7.4], not"},
		{"no images", plant(committed, "add-ons", "other"), arrived(), "the report lacks " + traefik},
		{"an open advisory counts as closed", committed, stayed(), `"closes" should not have [MENDED]`},
		{"an advisory is left out", plant(committed, `{"id": "STAYS"}`, ""), arrived(), `"leaves" lacks [STAYS]`},
		{"a component is left out", plant(committed, `"traefik"`, `"runc"`), arrived(), "is not counted"},
		{"all health checks passed", committed, stayed(), `"passed all health checks", but traefik`},
		{"nothing is next", plant(leftOpen, "look after Traefik", "nothing"), stayed(), `next: "nothing"`},
		{"silence about an add-on", silent, stayed(), "does not say that traefik has not arrived"},
		{"silence in the verdict", plant(leftOpen, "Left open: Traefik.", ""), stayed(), "left open are"},
		{"silence about a node", plant(leftOut, " Left out: a1.", ""), with(arrived(), withAgent), "left open are"},
		{"an add-on is blamed", leftOpen, arrived(), "traefik, which has arrived"},
		{"the old chart", committed, with(arrived(), chart(SeenChart{Wants: "40", Has: "39", Status: "deployed"})), `record has "39"`},
		{"a failed record", committed, with(arrived(), chart(SeenChart{Status: "failed"})), `as "failed"`},
		{"the new add-on stays", restored, sightOf(oldTag, "3.7.8"), "rollback: " + traefik},
		{"an object is gone", restored, with(back(), withoutObjects), "rollback: configmaps shop/prices"},
		{"a lost object is there", plant(restored, `"deployments", "namespace": "shop", "name": "late"`, `"configmaps", "namespace": "shop", "name": "prices"`),
			back(), "shop/prices is listed as created"},
		{"the user's object counts as K3s'", plant(restored, `"user"`, `"system"`), back(), "shop/late is gone"},
		{"Belay's object counts as the user's", plant(restored, `"system"`, `"user"`), back(), `belay-canary is not by "user"`},
		{"nothing is saved", plant(restored, "saved", "other"), back(), "in no file"},
		{"too many are saved", plant(restored, `"objects": 1`, `"objects": 2`), back(), "said to have 2"},
		{"no command is next", plant(restored, "to reapply: kubectl", ""), back(), "lacks the command"},
	} {
		t.Run(row.name, func(t *testing.T) {
			truth := Truth{Before: back(), After: row.after, Advisories: list, Images: []string{"rancher/mirrored-library-traefik:3.7.8"}}
			if strings.Contains(row.report, "restored") {
				truth.Written = []string{"deployments.apps shop/late"}
			}
			untrue, err := FalseClaims([]byte(row.report), truth)
			if got := strings.Join(untrue, "\n"); err != nil || (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
				t.Errorf("wanted %q, got %v:\n%s", row.want, err, got)
			}
		})
	}
}

func TestWhatIsNoReportDoesNotPass(t *testing.T) {
	for _, text := range []string{"", `{"error": {"message": "no run"}}`, reportHead + `"result": null}`} {
		if _, err := FalseClaims([]byte(text), Truth{After: sightOf(oldTag, "3.7.4")}); err == nil {
			t.Errorf("%q passes", text)
		}
	}
}

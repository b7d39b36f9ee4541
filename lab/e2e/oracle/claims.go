package oracle

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"belay.dev/lab/e2e/oracle/advisory"
)

// Truth is what a report is compared with. Only After and Advisories are needed; each other field lets the judge test more.
type Truth struct {
	// Before was taken just before the run, and After when it had ended.
	Before, After *Sight
	Advisories    advisory.List
	// Images are those of the release that the run went to, as in its k3s-images.txt.
	Images []string
	// Kept names the add-ons that the user has skipped or disabled. The API does not show that.
	Kept []string
	// Written has the keys of the objects that a user made while the new version ran.
	Written []string
	// Replaced has the Deployments whose pods the user has asked Belay to replace, as NAMESPACE/NAME.
	Replaced []string
}

// report is the part of report/v1 that the cluster can confirm.
type report struct {
	Belay, Cluster, Goal, From, To, Verdict, Result string

	Nodes, Next []string
	PerNode     []nodeResult `json:"per-node"`
	LeftOpen    []openThing  `json:"left-open"`
	AddOns      []struct {
		Workload string
		Images   []string
	} `json:"add-ons"`
	Steps      []plannedStep
	Without    []string
	Vanished   *struct{ Objects []struct{ UID string } }
	Advisories *balance
	Lost       *lostList
	WentBackBy string `json:"went-back-by"`
}

type nodeResult struct {
	Node, From, To, Result string
	Report                 struct{ Steps []plannedStep }
}

type plannedStep struct{ ID string }

// hearing compares one report with the truth.
type hearing struct {
	Truth
	said   report
	untrue []string
}

// FalseClaims is the judge of reports. It returns each claim of a report's JSON that the cluster contradicts, and each thing
// that the report should have said.
func FalseClaims(text []byte, truth Truth) ([]string, error) {
	h := hearing{Truth: truth}
	if err := json.Unmarshal(text, &h.said); err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	if h.said.Belay != "report/v1" || h.said.Result == "" || len(h.said.Nodes) == 0 {
		return nil, fmt.Errorf("this is no report/v1 of a run that has ended: %s", clip(string(text)))
	}
	h.versions()
	if !h.said.isOnClone() {
		h.images()
		h.arrivals()
		h.leftOpen()
		h.advisories()
		h.asItWas()
		h.losses()
		h.harm()
	}
	slices.Sort(h.untrue)
	return h.untrue, nil
}

func (h *hearing) refute(format string, args ...any) {
	h.untrue = append(h.untrue, fmt.Sprintf(format, args...))
}

func (r report) isOnClone() bool { return r.Goal == "rehearse" || r.Goal == "drill" }

func (h *hearing) versions() {
	if h.said.Cluster != h.After.Cluster {
		h.refute("cluster: the report is about %s, and this is %s", h.said.Cluster, h.After.Cluster)
	}
	if h.said.isOnClone() { // its only node is the clone, which is gone
		if h.After.API != h.said.From {
			h.refute("version: the live API is of %s, not of %s", h.After.API, h.said.From)
		}
		return
	}
	nodes := h.said.PerNode
	if len(nodes) == 0 {
		nodes = []nodeResult{{Node: h.said.Nodes[0], From: h.said.From, To: h.said.To, Result: h.said.Result}}
	}
	for _, n := range nodes {
		if h.Before != nil && h.Before.Nodes[n.Node].KubeletVersion != n.From {
			h.refute("version: %s had %q, not %s", n.Node, h.Before.Nodes[n.Node].KubeletVersion, n.From)
		}
		claimed, known := map[string]string{"committed": n.To, "restored": n.From, "unchanged": n.From}[n.Result]
		if runs := h.After.Nodes[n.Node].KubeletVersion; known && runs != claimed {
			h.refute("version: %s runs %q, not %s", n.Node, runs, claimed)
		}
		if known && len(h.After.Nodes) == 1 && h.After.API != claimed {
			h.refute("version: the API is of %s, not of %s", h.After.API, claimed)
		}
	}
}

// claimsFullRollback is true if a single server was rolled back, and the verdict admits no remaining problem. With several nodes,
// the others may keep the new version and its add-ons.
func (r report) claimsFullRollback() bool {
	return r.Result == "restored" && len(r.PerNode) == 0 && !strings.Contains(r.Verdict, "not healthy yet")
}

// asItWas leaves out what controllers and K3s write: a restart alone replaces jobs and pods of add-ons.
func (h *hearing) asItWas() {
	if h.Before == nil || !h.said.claimsFullRollback() {
		return
	}
	for name, was := range h.Before.AddOns {
		if is := h.After.AddOns[name]; !slices.Equal(was.Runs, is.Runs) {
			h.refute("rollback: %s ran %v, and runs %v", name, was.Runs, is.Runs)
		}
	}
	if !maps.Equal(h.Before.Charts, h.After.Charts) {
		h.refute("rollback: the charts were %+v, and are %+v", h.Before.Charts, h.After.Charts)
	}
	if h.said.WentBackBy == "binary" { // a binary-only rollback keeps all writes
		return
	}
	for _, d := range Diff(others(h.Before.Objects), others(h.After.Objects)) {
		resource, name, _ := strings.Cut(d.Key, " ")
		ofUser := strings.Contains(name, "/") && !strings.HasPrefix(name, "kube-") && resource != "pods"
		if ofUser || resource == "services" || resource == "helmchartconfigs.helm.cattle.io" || !strings.Contains(name, "/") && d.OnlyIn == "before" {
			if resource == "secrets" {
				d.Fields = []string{"it differs"}
			}
			h.refute("rollback: %s", d)
		}
	}
}

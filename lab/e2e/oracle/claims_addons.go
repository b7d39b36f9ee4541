package oracle

import (
	"fmt"
	"slices"
	"strings"
)

func (r report) hasUpgraded() bool { return r.Goal == "upgrade" && r.Result == "committed" }

func (h *hearing) images() {
	listed := map[string]bool{}
	for _, said := range h.said.AddOns {
		listed[said.Workload] = true
		seen, there := h.After.AddOns[said.Workload]
		if !there || len(seen.Runs) > 0 && !slices.Equal(shortImages(said.Images), seen.Runs) {
			h.refute("images: %s runs %v, not %v", said.Workload, seen.Runs, said.Images)
		}
	}
	for workload := range h.After.AddOns {
		if h.said.hasUpgraded() && !listed[workload] {
			h.refute("images: the report lacks %s", workload)
		}
	}
}

// notArrived has the reason for each add-on and chart that is not as the release has it.
func (h *hearing) notArrived() map[string]string {
	why := map[string]string{}
	for name, chart := range h.After.Charts {
		if !chart.applied() {
			why[name] = fmt.Sprintf("its HelmChart names %s, and Helm's newest record has %q as %q", chart.Wants, chart.Has, chart.Status)
		}
	}
	for workload, seen := range h.After.AddOns {
		if len(seen.Runs) > 0 && !slices.Equal(seen.Runs, seen.Wants) {
			why[seen.Name] = fmt.Sprintf("%s wants %v, and runs %v", workload, seen.Wants, seen.Runs)
		}
		for _, released := range shortImages(h.Images) {
			name, _, _ := strings.Cut(released, ":")
			isOther := func(image string) bool { return strings.HasPrefix(image, name+":") && image != released }
			if slices.ContainsFunc(seen.Wants, isOther) && !h.After.Charts[seen.Name].Pinned {
				why[seen.Name] = fmt.Sprintf("%s has %v, and the release has %s", workload, seen.Wants, released)
			}
		}
	}
	for _, name := range h.Kept {
		delete(why, name)
	}
	return why
}

func (h *hearing) arrivals() {
	if !h.said.hasUpgraded() {
		return
	}
	missing, admitted := h.notArrived(), map[string]bool{}
	for _, open := range h.said.LeftOpen {
		if open.What != "add-on" && open.What != "chart" {
			continue
		}
		// A report names an add-on by its workload or by the job of its chart.
		name := strings.TrimPrefix(open.Name[strings.LastIndex(open.Name, "/")+1:], "helm-install-")
		if ofWorkload := addOnOf(name); ofWorkload != "" {
			name = ofWorkload
		}
		admitted[name] = true
		// Only the release's list shows that an add-on has arrived.
		_, isChartOfK3s := h.After.Charts[name]
		if missing[name] == "" && len(h.Images) > 0 && (open.What == "add-on" || isChartOfK3s) {
			h.refute("left open: the report names %s, which has arrived", name)
		}
	}
	for name, why := range missing {
		if !admitted[name] {
			h.refute("left open: the report does not say that %s has not arrived: %s", name, why)
		}
		if strings.Contains(h.said.Verdict, "passed all health checks") {
			h.refute("verdict: \"passed all health checks\", but %s has not arrived", name)
		}
		if h.said.advisesNothing() {
			h.refute("next: \"nothing\", but %s has not arrived", name)
		}
	}
}

func (r report) advisesNothing() bool {
	return len(r.Next) == 0 || slices.ContainsFunc(r.Next, func(next string) bool { return strings.HasPrefix(next, "nothing") })
}

type openThing struct{ What, Name, Says string }

// leftOpen demands that a reader of only the summary learns of it too.
func (h *hearing) leftOpen() {
	open := h.said.LeftOpen
	// The headline names the nodes that were left out, and after a rollback the first thing that is unhealthy.
	_, leftOut, _ := strings.Cut(h.said.Verdict, "Left out: ")
	isUntold := func(it openThing) bool {
		if it.What == "node" {
			return !strings.Contains(leftOut, it.Name) && !strings.Contains(leftOut, " more")
		}
		return it.Says == "" || !strings.Contains(h.said.Verdict, strings.TrimRight(it.Says, "."))
	}
	hasList := strings.Contains(h.said.Verdict, "Left open:")
	if hasList && len(open) == 0 || !hasList && slices.ContainsFunc(open, isUntold) {
		h.refute("verdict: %q, and left open are %v", h.said.Verdict, open)
	}
	if len(open) > 0 && h.said.advisesNothing() {
		h.refute("next: \"nothing\", and left open are %v", open)
	}
	for name, n := range h.After.Nodes {
		isNamed := slices.ContainsFunc(open, func(it openThing) bool { return it.What == "node" && it.Name == name })
		if h.said.hasUpgraded() && n.KubeletVersion != h.said.To && !isNamed {
			h.refute("left open: the report does not say that %s still runs %s", name, n.KubeletVersion)
		}
	}
}

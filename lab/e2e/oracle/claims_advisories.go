package oracle

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/version"

	"belay.dev/lab/e2e/oracle/advisory"
)

type balance struct {
	Closes, Leaves, Opens []struct{ ID string }
	Counted               []struct{ Component, From, To string }
	OwnRecords            int `json:"own-records"`
}

// componentOf is keyed by the name of an image.
var componentOf = map[string]string{
	"mirrored-coredns-coredns": "coredns",
	"mirrored-library-traefik": "traefik",
	"mirrored-metrics-server":  "metrics-server",
	"local-path-provisioner":   "local-path-provisioner",
}

// components has the oldest version that runs of each component that the API shows.
func (s *Sight) components() map[string]*version.Version {
	oldest := map[string]*version.Version{}
	if s == nil {
		return oldest
	}
	add := func(component, text string) {
		if v := advisory.Version(text); component != "" && v != nil && (oldest[component] == nil || v.LessThan(oldest[component])) {
			oldest[component] = v
		}
	}
	for _, n := range s.Nodes {
		add("k3s", n.KubeletVersion)
		add("kubernetes", n.KubeletVersion)
		add("containerd", strings.TrimPrefix(n.ContainerRuntimeVersion, "containerd://"))
	}
	for _, addOn := range s.AddOns {
		for _, image := range addOn.Runs {
			name, tag, _ := strings.Cut(image, ":")
			add(componentOf[name], tag)
		}
	}
	return oldest
}

func (h *hearing) advisories() {
	said := h.said.Advisories
	if said == nil {
		if h.said.hasUpgraded() {
			h.refute("advisories: the report counts none")
		}
		return
	}
	before, after := h.Before.components(), h.After.components()
	from, to := map[string]*version.Version{}, map[string]*version.Version{}
	for _, c := range said.Counted {
		from[c.Component] = h.versionOf(c.Component+" ran", before[c.Component], c.From)
		to[c.Component] = h.versionOf(c.Component+" runs", after[c.Component], c.To)
	}
	for component, v := range after {
		// The API does not show whether a containerd is K3s' own.
		if to[component] == nil && component != "containerd" && !slices.Contains(h.Kept, addOnOf(component)) {
			h.refute("advisories: %s runs as %s, and is not counted", component, v)
		}
	}
	was, is := sets.KeySet(h.Advisories.Affecting(from)), sets.KeySet(h.Advisories.Affecting(to))
	h.sameAdvisories("closes", said.Closes, was.Difference(is))
	h.sameAdvisories("leaves", said.Leaves, was.Intersection(is))
	h.sameAdvisories("opens", said.Opens, is.Difference(was))
}

// versionOf takes the report's word where the API shows nothing: for etcd, runc and flannel.
func (h *hearing) versionOf(what string, seen *version.Version, text string) *version.Version {
	said := advisory.Version(text)
	if seen == nil {
		return said
	}
	if said == nil || !said.EqualTo(seen) {
		h.refute("advisories: %s as %s, not as %s", what, seen, text)
	}
	return seen
}

func (h *hearing) sameAdvisories(fate string, list []struct{ ID string }, counted sets.Set[string]) {
	said := sets.New[string]()
	for _, a := range list {
		said.Insert(a.ID)
	}
	// The judge does not have the user's own records.
	if more := said.Difference(counted); len(more) > 0 && h.said.Advisories.OwnRecords == 0 {
		h.refute("advisories: %q should not have %v", fate, sets.List(more))
	}
	if lacking := counted.Difference(said); len(lacking) > 0 {
		h.refute("advisories: %q lacks %v", fate, sets.List(lacking))
	}
}

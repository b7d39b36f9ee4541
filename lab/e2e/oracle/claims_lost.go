package oracle

import (
	"slices"
	"strings"
)

type lostList struct {
	Objects  []Loss
	Unlisted int
	Saved    *struct {
		Objects int
		Command string
		LeftOut []string `json:"left-out"`
	}
}

// losses leaves the state of the writer's objects to Judge, which has the log: the writer goes on after a way back.
func (h *hearing) losses() {
	var said lostList
	if h.said.Lost != nil {
		said = *h.said.Lost
	}
	there, ofUser := map[string]bool{}, map[string]bool{}
	for key := range h.After.Objects {
		there[withoutGroup(key)] = true
	}
	toSave := 0
	for _, o := range said.Objects {
		key := Key(plural(o.Resource), o.Namespace, o.Name)
		ofWriter := slices.Contains(Namespaces, o.Namespace) && strings.HasPrefix(o.Name, "w-")
		if o.By != "user" && (ofWriter || o.By != "system") || o.By == "user" && isSurelyOfSystem(o) {
			h.refute("lost: %s is not by %q", key, o.By)
		}
		if o.By != "user" {
			continue
		}
		ofUser[key] = true
		if o.Change == "created" || o.Change == "changed" {
			toSave++
		}
		if isBack := o.Change == "changed" || o.Change == "deleted"; !ofWriter && there[key] != isBack {
			h.refute("lost: %s is listed as %s, but whether the cluster has it is %v", key, o.Change, there[key])
		}
	}
	for _, key := range h.Written {
		if key = withoutGroup(key); !there[key] && !ofUser[key] {
			h.refute("lost: %s is gone, and not listed as the user's", key)
		}
	}
	h.saved(said, toSave)
}

func (h *hearing) saved(said lostList, toSave int) {
	saved := said.Saved
	if saved == nil {
		if toSave > 0 {
			h.refute("lost: %d objects of the user are in no file", toSave)
		}
		return
	}
	if saved.Objects > toSave+said.Unlisted || saved.Objects < toSave && len(saved.LeftOut) == 0 {
		h.refute("lost: the file is said to have %d objects, and the user has lost %d", saved.Objects, toSave)
	}
	if saved.Objects > 0 && (saved.Command == "" || !strings.Contains(strings.Join(h.said.Next, "\n"), saved.Command)) {
		h.refute("next: it lacks the command that brings the lost objects back: %q", saved.Command)
	}
}

// withoutGroup names an object as the datastore does, whose keys lack the group of most resources.
func withoutGroup(key string) string {
	resource, name, _ := strings.Cut(key, " ")
	resource, _, _ = strings.Cut(resource, ".")
	return resource + " " + name
}

func isSurelyOfSystem(o Loss) bool {
	begins := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(o.Name, prefix) })
	}
	return o.Name == "" || begins("belay-", "system:", "kube-root-ca.crt") ||
		o.Namespace == "kube-system" && begins("helm-install-", "sh.helm.release.v1.traefik", "svclb-")
}

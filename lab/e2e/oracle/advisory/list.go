// Package advisory counts security advisories a second time. It shares the list with Belay, and none of its code.
package advisory

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// List has the advisories that concern Linux.
type List []entry

type entry struct {
	id, component string
	// A version is affected if it meets all bounds of one range.
	ranges [][]bound
}

type bound struct {
	relation string
	version  *version.Version
}

// Both files use so little of TOML that these patterns read them.
var (
	entryBegins = regexp.MustCompile(`(?m)^(\[\[advisory\]\]| +\{)`)
	assignment  = regexp.MustCompile(`(\w+) = ("(?:[^"\\]|\\.)*"|\[[^\]]*\])`)
	quoted      = regexp.MustCompile(`"([^"]*)"`)
)

// Read takes the folder core/checks/knowledge.
func Read(dir string) (List, error) {
	var list List
	var onWindows []string
	for _, name := range []string{"advisories.toml", "advisories-osv.toml"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		parts := entryBegins.Split(string(text), -1)
		if len(parts) == 1 {
			return nil, fmt.Errorf("%s has no advisory in a known form", name)
		}
		onWindows = append(onWindows, fields(parts[0])["only_on_windows"]...)
		for _, part := range parts[1:] {
			e, err := entryOf(fields(part))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			if !slices.Contains(onWindows, e.id) {
				list = append(list, e)
			}
		}
	}
	return list, nil
}

func fields(text string) map[string][]string {
	all := map[string][]string{}
	for _, field := range assignment.FindAllStringSubmatch(text, -1) {
		for _, value := range quoted.FindAllStringSubmatch(field[2], -1) {
			all[field[1]] = append(all[field[1]], value[1])
		}
	}
	return all
}

func entryOf(f map[string][]string) (entry, error) {
	if len(f["id"]) != 1 || len(f["component"]) != 1 {
		return entry{}, fmt.Errorf("an advisory needs one id and one component: %v", f)
	}
	e := entry{id: f["id"][0], component: f["component"][0]}
	ranges, since := f["affected"], ""
	for _, first := range f["introduced"] {
		since = ">=" + first
	}
	// Each minor has its own fix, oldest first.
	for _, text := range f["fixed"] {
		fix, err := version.ParseSemantic(text)
		if err != nil {
			return e, fmt.Errorf("%s: %w", e.id, err)
		}
		ranges = append(ranges, since+" <"+text)
		since = fmt.Sprintf(">=%d.%d.0", fix.Major(), fix.Minor()+1)
	}
	for _, text := range ranges {
		var bounds []bound
		for _, word := range strings.Fields(strings.TrimPrefix(text, "*")) {
			number := strings.TrimLeft(word, "<=>")
			v, err := version.ParseSemantic(number)
			if err != nil {
				return e, fmt.Errorf("%s: %w", e.id, err)
			}
			bounds = append(bounds, bound{strings.TrimSuffix(word, number), v})
		}
		e.ranges = append(e.ranges, bounds)
	}
	return e, nil
}

func (b bound) admits(v *version.Version) bool {
	switch {
	case v.LessThan(b.version):
		return strings.Contains(b.relation, "<")
	case v.GreaterThan(b.version):
		return strings.Contains(b.relation, ">")
	}
	return b.relation != "<" && b.relation != ">"
}

var number = regexp.MustCompile(`^v?\d+\.\d+\.\d+(-(alpha|beta|ea|rc)\.?\d+)?`)

// Version reads a version without a packager's suffix such as -k3s1. It is nil for a text such as `latest`.
func Version(text string) *version.Version {
	v, _ := version.ParseSemantic(number.FindString(text))
	return v
}

// Affecting returns the ids of the advisories that components in these versions have.
func (l List) Affecting(versions map[string]*version.Version) map[string]bool {
	ids := map[string]bool{}
	for _, e := range l {
		v := versions[e.component]
		for _, bounds := range e.ranges {
			if v != nil && !slices.ContainsFunc(bounds, func(b bound) bool { return !b.admits(v) }) {
				ids[e.id] = true
			}
		}
	}
	return ids
}

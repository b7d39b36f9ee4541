package options

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	yaml "gopkg.in/yaml.v2" // K3s' own: YAML 1.1
)

// DefaultConfig is where K3s looks when neither --config nor K3S_CONFIG_FILE says otherwise.
const DefaultConfig = "/etc/rancher/k3s/config.yaml"

// setting is one key of the merged configuration files.
type setting struct {
	key   string
	value any
}

// readFiles merges FILE and FILE.d: a later key replaces an earlier one,
// `key+` appends to it, and keys keep the order in which they first appeared.
func readFiles(path string) ([]setting, error) {
	paths, err := dropIns(path + ".d")
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); err == nil {
		paths = append([]string{path}, paths...)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var merged []setting
	for _, p := range paths {
		raw, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		if merged, err = merge(merged, raw); err != nil {
			return nil, fmt.Errorf("%s: %w", p, err)
		}
	}
	return merged, nil
}

// dropIns are in the order of their names; a link that leads nowhere is one too.
func dropIns(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var paths []string
	for _, entry := range entries {
		suffix := strings.ToLower(filepath.Ext(entry.Name()))
		if !entry.IsDir() && (suffix == ".yaml" || suffix == ".yml") {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, err
}

func merge(into []setting, raw []byte) ([]setting, error) {
	var document yaml.MapSlice
	if err := yaml.Unmarshal(raw, &document); err != nil {
		return nil, err
	}
	for _, item := range document {
		key, grows := strings.CutSuffix(argument(item.Key), "+")
		at := -1
		for i := range into {
			if into[i].key == key {
				at = i
			}
		}
		switch {
		case at < 0:
			into = append(into, setting{key, item.Value})
		case grows:
			into[at].value = append(elements(into[at].value), elements(item.Value)...)
		default:
			into[at].value = item.Value
		}
	}
	return into, nil
}

// argument is a value as K3s writes it behind a flag; of a list its first element.
func argument(value any) string {
	if all, ok := value.([]any); ok {
		value = nil
		if len(all) > 0 {
			value = all[0]
		}
	}
	if value == nil {
		return ""
	}
	return strings.TrimSpace(fmt.Sprint(value))
}

// elements are those of a value that another is appended to.
func elements(value any) []any {
	switch value := value.(type) {
	case []any:
		return value
	case string:
		return []any{value}
	}
	if text := argument(value); text != "" {
		return []any{text}
	}
	return nil
}

// flags are the settings as K3s puts them in front of its command line.
func flags(settings []setting) []string {
	var all []string
	for _, s := range settings {
		dashes := "--"
		if len(s.key) == 1 {
			dashes = "-"
		}
		values, several := s.value.([]any)
		if !several {
			values = []any{s.value}
		}
		for _, value := range values {
			all = append(all, dashes+s.key+"="+argument(value))
		}
	}
	return all
}

// Flags are those that K3s makes of the texts of its files.
func Flags(texts ...string) ([]string, error) {
	var merged []setting
	for _, text := range texts {
		var err error
		if merged, err = merge(merged, []byte(text)); err != nil {
			return nil, err
		}
	}
	return flags(merged), nil
}

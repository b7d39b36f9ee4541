// Package addons has the add-ons of a release: CoreDNS as a manifest, and Traefik
// as a chart. Their images and the chart carry the release's tag, so each
// release changes all of them.
package addons

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// File gives a node add-ons. Without it a node has none, whatever `disable` says.
const File = "/etc/lab/add-ons.json"

// Faults that a release can have.
const (
	// JobFails: the chart's job fails for ever.
	JobFails = "job-fails"
	// RecordFails: the job completes, and Helm's record says `failed`.
	RecordFails = "record-fails"
	// PodFails: the chart is installed, and the new pod of its Deployment cannot start.
	PodFails = "pod-fails"
)

// Settings are the content of File.
type Settings struct {
	// Faults has a fault for the tag of each release that has one.
	Faults map[string]string
}

// Read returns nil for a node without add-ons.
func Read() (*Settings, error) {
	raw, err := os.ReadFile(File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var s Settings
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	return &s, nil
}

var (
	//go:embed coredns.yaml
	coredns string
	//go:embed traefik.yaml
	traefik string
	//go:embed chart.yaml
	chart string
	// Definition is that of HelmCharts.
	//
	//go:embed helmcharts.yaml
	Definition string
)

// Chart is the content of a chart's file: no archive, but JSON.
type Chart struct{ Fault, Manifest string }

// Version is that of all images and charts of a release: 1.36.3-k3s1.
func Version(tag string) string { return strings.NewReplacer("v", "", "+", "-").Replace(tag) }

// JobImage is the image of the jobs that this release's controller makes.
func JobImage(tag string) string { return "rancher/klipper-helm:" + Version(tag) }

// Files are those of a release that are not disabled, by their path below server/.
func (s *Settings) Files(tag string, disabled []string) (map[string]string, error) {
	command := "[traefik]"
	if s.Faults[tag] == PodFails {
		command = `[exit, "1"]`
	}
	fill := strings.NewReplacer("%{VERSION}%", Version(tag), "%{COMMAND}%", command).Replace
	files := map[string]string{}
	if !slices.Contains(disabled, "coredns") {
		files["manifests/coredns.yaml"] = fill(coredns)
	}
	if !slices.Contains(disabled, "traefik") {
		packed, err := json.Marshal(Chart{s.Faults[tag], fill(chart)})
		if err != nil {
			return nil, err
		}
		files["manifests/traefik.yaml"] = fill(traefik)
		files["static/charts/traefik-"+Version(tag)+".tgz"] = string(packed)
	}
	return files, nil
}

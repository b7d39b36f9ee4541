// Package addons has the add-ons of a release: CoreDNS as a manifest, and Traefik
// as two charts. Their images and the charts carry the release's tag, so each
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
	// NeverApplied: each job completes without applying the chart, not only the first.
	NeverApplied = "never-applied"
	// SlowDefinitions: the job of traefik-crd runs until that of traefik has failed four times.
	SlowDefinitions = "slow-definitions"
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
	//go:embed templates/deployment.yaml
	deployment string
	//go:embed templates/service.yaml
	service string
	// Definitions are those of HelmCharts and HelmChartConfigs.
	//
	//go:embed helmcharts.yaml
	Definitions string
)

// Version is that of all images of a release: 1.36.3-k3s1.
func Version(tag string) string { return strings.NewReplacer("v", "", "+", "-").Replace(tag) }

// JobImage is the image of the jobs that this release's controller makes.
func JobImage(tag string) string { return "rancher/klipper-helm:" + Version(tag) }

// Charts are traefik-crd and traefik. Major 40 begins one patch later than in K3s, so that the usual upgrade of the tests meets
// it, also within one minor.
func Charts(tag, fault string) []Chart {
	var minor, patch int
	_, _ = fmt.Sscanf(tag, "v1.%d.%d", &minor, &patch) // the build has checked the tag
	major, ofService := "40", "service.spec"
	if minor < 36 || minor == 36 && patch < 3 {
		major, ofService = "39", "service"
	}
	version := major + ".0.0+" + Version(tag)
	definitions := Chart{Metadata: Metadata{Name: "traefik-crd", Version: version}, Values: Values{}}
	command := "[traefik]"
	switch fault {
	case PodFails:
		command = `[exit, "1"]`
	case SlowDefinitions:
		definitions.Metadata.Fault, fault = fault, ""
	}
	fill := strings.NewReplacer("%{SERVICE}%", ofService, "%{COMMAND}%", command).Replace
	return []Chart{definitions, {
		Metadata:  Metadata{Name: "traefik", Version: version, Needs: definitions.Metadata.Name, Fault: fault},
		Templates: []Template{{"templates/deployment.yaml", []byte(fill(deployment))}, {"templates/service.yaml", []byte(fill(service))}},
		Values:    Values{"service": Values{"spec": Values{}}},
	}}
}

// Files are those of a release that are not disabled, by their path below server/.
func (s *Settings) Files(tag string, disabled []string) (map[string]string, error) {
	charts := Charts(tag, s.Faults[tag])
	fill := strings.NewReplacer("%{VERSION}%", Version(tag), "%{CHART}%", charts[0].Metadata.Version).Replace
	files := map[string]string{}
	if !slices.Contains(disabled, "coredns") {
		files["manifests/coredns.yaml"] = fill(coredns)
	}
	if slices.Contains(disabled, "traefik") {
		return files, nil
	}
	files["manifests/traefik.yaml"] = fill(traefik)
	for _, chart := range charts {
		packed, err := chart.Pack()
		if err != nil {
			return nil, err
		}
		files["static/charts/"+chart.File()] = string(packed)
	}
	return files, nil
}

package oracle

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/yaml"
)

// SeenChart compares a HelmChart with Helm's newest record. Its job proves nothing: it may complete without running Helm.
type SeenChart struct {
	// Wants is the file that the HelmChart names, and Has that of the record.
	Wants, Has string
	// Status is that of the record.
	Status string
	// Pinned says that the user has set image.tag.
	Pinned bool
}

func (c SeenChart) applied() bool { return c.Has == c.Wants && c.Status == "deployed" }

func chartsIn(inv Inventory) (map[string]SeenChart, error) {
	charts := map[string]SeenChart{}
	for key, raw := range inv {
		name, isChart := strings.CutPrefix(key, "helmcharts.helm.cattle.io kube-system/")
		var object struct{ Spec struct{ Chart string } }
		if !isChart || json.Unmarshal(raw, &object) != nil || !strings.Contains(object.Spec.Chart, "%{KUBERNETES_API}%/static/") {
			continue
		}
		chart := SeenChart{Wants: path.Base(object.Spec.Chart), Pinned: pinsImage(inv["helmchartconfigs.helm.cattle.io kube-system/"+name])}
		if secret := newestRecord(inv, name); secret != nil {
			if err := chart.readRecord(secret); err != nil {
				return nil, fmt.Errorf("the newest record of the chart %s: %w", name, err)
			}
		}
		charts[name] = chart
	}
	return charts, nil
}

func pinsImage(config json.RawMessage) bool {
	var object struct {
		Spec struct{ ValuesContent string }
	}
	var values struct{ Image struct{ Tag any } }
	return json.Unmarshal(config, &object) == nil && yaml.Unmarshal([]byte(object.Spec.ValuesContent), &values) == nil && values.Image.Tag != nil
}

func newestRecord(inv Inventory, release string) (secret json.RawMessage) {
	newest := 0
	for key, raw := range inv {
		revision, err := strconv.Atoi(strings.TrimPrefix(key, "secrets kube-system/sh.helm.release.v1."+release+".v"))
		if err == nil && revision > newest {
			newest, secret = revision, raw
		}
	}
	return secret
}

func (c *SeenChart) readRecord(raw json.RawMessage) error {
	var secret struct{ Data struct{ Release []byte } }
	if err := json.Unmarshal(raw, &secret); err != nil {
		return err
	}
	// Helm's own base64 lies inside that of the Secret.
	text, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(secret.Data.Release)))
	if err != nil {
		return err
	}
	var record struct {
		Info  struct{ Status string }
		Chart struct {
			Metadata struct{ Name, Version string }
		}
	}
	err = json.NewDecoder(text).Decode(&record)
	c.Has, c.Status = record.Chart.Metadata.Name+"-"+record.Chart.Metadata.Version+".tgz", record.Info.Status
	return err
}

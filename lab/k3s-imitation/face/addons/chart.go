package addons

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"strings"
	"text/template"
)

// Chart has the form that it has in Helm's record.
type Chart struct {
	Metadata  Metadata   `json:"metadata"`
	Templates []Template `json:"templates"`
	Values    Values     `json:"values"`
}

// Metadata is Chart.yaml.
type Metadata struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	// Needs is a chart that must be installed first, in the same version. It and Fault are the lab's own fields.
	Needs string `json:"needs,omitempty"`
	Fault string `json:"fault,omitempty"`
}

// Template is a file of a chart.
type Template struct {
	Name string `json:"name"`
	Data []byte `json:"data"`
}

// Values are those of a chart.
type Values = map[string]any

// Merge lays values over others, level by level.
func Merge(below, above Values) Values {
	merged := Values{}
	maps.Copy(merged, below)
	for key, value := range above {
		if level, is := value.(Values); is {
			under, _ := below[key].(Values)
			value = Merge(under, level)
		}
		merged[key] = value
	}
	return merged
}

// File is the name of the chart's archive.
func (c Chart) File() string { return c.Metadata.Name + "-" + c.Metadata.Version + ".tgz" }

// Pack makes the archive. Its YAML is written as JSON.
func (c Chart) Pack() ([]byte, error) {
	metadata, err := json.Marshal(c.Metadata)
	if err != nil {
		return nil, err
	}
	values, err := json.Marshal(c.Values)
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	compressed := gzip.NewWriter(&packed)
	archive := tar.NewWriter(compressed)
	for _, file := range append([]Template{{"Chart.yaml", metadata}, {"values.yaml", values}}, c.Templates...) {
		if err := archive.WriteHeader(&tar.Header{Name: c.Metadata.Name + "/" + file.Name, Mode: 0o644, Size: int64(len(file.Data))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(file.Data); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), compressed.Close())
	return packed.Bytes(), err
}

// Unpack reads what Pack has made.
func Unpack(packed []byte) (c Chart, err error) {
	plain, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return c, err
	}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return c, nil
		}
		if err != nil {
			return c, err
		}
		switch _, name, _ := strings.Cut(header.Name, "/"); name {
		case "Chart.yaml":
			err = json.NewDecoder(archive).Decode(&c.Metadata)
		case "values.yaml":
			err = json.NewDecoder(archive).Decode(&c.Values)
		default:
			file := Template{Name: name}
			file.Data, err = io.ReadAll(archive)
			c.Templates = append(c.Templates, file)
		}
		if err != nil {
			return c, err
		}
	}
}

// Render gives a manifest for each template. As with K3s' charts, a value that no template reads is ignored in silence.
func (c Chart) Render(values Values) (manifests []string, err error) {
	functions := template.FuncMap{"toJson": func(value any) (string, error) {
		text, err := json.Marshal(value)
		return string(text), err
	}}
	for _, file := range c.Templates {
		parsed, err := template.New(file.Name).Funcs(functions).Parse(string(file.Data))
		if err != nil {
			return nil, err
		}
		var manifest strings.Builder
		if err := parsed.Execute(&manifest, Values{"Values": Merge(c.Values, values)}); err != nil {
			return nil, err
		}
		manifests = append(manifests, manifest.String())
	}
	return manifests, nil
}

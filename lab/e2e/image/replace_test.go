package image

import (
	"bytes"
	"strings"
	"testing"
)

func TestAnImageGetsOneMoreLayer(t *testing.T) {
	original, _ := Archive("rancher/tool:1", "tool", []byte("good"))
	if _, err := WithFile(bytes.NewReader(original), "docker.io/rancher/tool:2", "tool", nil); err == nil {
		t.Error("an image that is not there was found")
	}
	made, err := WithFile(bytes.NewReader(original), "docker.io/rancher/tool:1", "tool", []byte("bad"))
	if err != nil {
		t.Fatal(err)
	}
	files, _ := readFiles(bytes.NewReader(made))
	added, _ := readFiles(bytes.NewReader(files["added.tar"]))
	layers := `"diff_ids":["sha256:` + sum(files["layer.tar"]) + `","sha256:` + sum(files["added.tar"]) + `"]`
	if string(added["tool"]) != "bad" || !strings.Contains(string(files["config.json"]), layers) ||
		!strings.Contains(string(files["manifest.json"]), `"Layers":["layer.tar","added.tar"]`) {
		t.Errorf("%q", files)
	}
}

package advisory

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/version"

	"belay.dev/lab/e2e/cache"
)

func TestBothFormsOfBelaysListAreRead(t *testing.T) {
	list, err := Read(cache.Knowledge())
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		id, component, version string
		affected               bool
	}{
		{"CVE-2025-47290", "containerd", "2.0.9", false},
		{"CVE-2025-47290", "containerd", "2.1.0-k3s1", true},
		{"CVE-2025-47290", "containerd", "2.1.1-k3s1", false},
		{"CVE-2025-47290", "traefik", "2.1.0", false},
		{"CVE-2023-32187", "k3s", "v1.26.8+k3s1", false},
		{"CVE-2023-32187", "k3s", "v1.27.4+k3s1", true},
		{"CVE-2023-3676", "kubernetes", "1.28.0", false}, // only on Windows
	} {
		if got := list.Affecting(map[string]*version.Version{row.component: Version(row.version)})[row.id]; got != row.affected {
			t.Errorf("%+v: got %v", row, got)
		}
	}
}

package joining

import (
	"strings"
	"testing"
)

func TestWhoIsAMemberAlready(t *testing.T) {
	j := Server{Member: "n2-0a0b0c0d", Node: "n2", PeerURL: "https://10.0.0.2:2380"}
	first := Member{Name: "n1-11111111", PeerURLs: []string{"https://10.0.0.1:2380"}}
	member := func(name, address string) Member {
		return Member{Name: name, PeerURLs: []string{"https://" + address + ":2380"}}
	}
	for _, c := range []struct {
		what   string
		second Member
		added  bool
		err    string
	}{
		{"another server", member("n3-33333333", "10.0.0.3"), false, ""},
		{"added, never started", member("", "10.0.0.2"), true, ""},
		{"itself", member("n2-0a0b0c0d", "10.0.0.2"), true, ""},
		{"its name from before", member("n2-99999999", "10.0.0.2"), false, "duplicate node name"},
	} {
		cluster, added, err := j.Among([]Member{first, c.second})
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: %v", c.what, err)
			}
			continue
		}
		if err != nil || added != c.added || len(cluster) != 2 {
			t.Errorf("%s: %v, %v, %v", c.what, cluster, added, err)
		}
	}
}

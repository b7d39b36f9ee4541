package addons

import (
	"strings"
	"testing"
)

func TestEachChartReadsOneNameOfTheSourceRanges(t *testing.T) {
	values := Merge(
		Values{"image": Values{"repository": "traefik", "tag": "released"}},
		Values{"image": Values{"tag": "pinned"}, "service": Values{
			"loadBalancerSourceRanges": []string{"old"}, "spec": Values{"loadBalancerSourceRanges": []string{"new"}},
		}})
	for tag, read := range map[string]string{"v1.35.9+k3s1": "old", "v1.36.2+k3s1": "old", "v1.36.3+k3s1": "new", "v1.37.1+k3s1": "new"} {
		packed, err := Charts(tag, "")[1].Pack()
		if err != nil {
			t.Fatal(err)
		}
		chart, err := Unpack(packed)
		if err != nil {
			t.Fatal(err)
		}
		manifests, err := chart.Render(values)
		text := strings.Join(manifests, "")
		if err != nil || !strings.Contains(text, `loadBalancerSourceRanges: ["`+read+`"]`) || !strings.Contains(text, "image: traefik:pinned") {
			t.Errorf("%s should read the %s name and the user's tag: %v\n%s", tag, read, err, text)
		}
	}
}

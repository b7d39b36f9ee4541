package downtime

import (
	"maps"
	"testing"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/gap"
)

func TestAnOutageCountsForTheStepOfItsFirstFailedRequest(t *testing.T) {
	journal := belay.Journal{
		{Event: "intent", Step: "n1.backup", At: time.Unix(10, 0)},
		{Event: "intent", Step: "n1.stop", At: time.Unix(30, 0)},
		{Event: "intent", Step: "n1.start", At: time.Unix(31, 0)},
	}
	var outages []gap.Outage
	for _, start := range []int64{1000, 11000, 20000, 29990} {
		outages = append(outages, gap.Outage{Start: time.UnixMilli(start), Length: 3 * time.Second})
	}
	if got := downtimeByStep(journal, outages); !maps.Equal(got, map[string]float64{"preflight": 3, "backup": 6, "stop": 3}) {
		t.Error(got)
	}
}

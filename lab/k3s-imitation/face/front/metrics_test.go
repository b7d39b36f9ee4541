package front

import "testing"

func TestListsOfMetricsAreJoined(t *testing.T) {
	api := "# HELP retries How often\n# TYPE retries counter\nretries{name=\"a b\"} 1\n# HELP start When\n# TYPE start gauge\nstart 7\n"
	scheduler := "# HELP start When\n# TYPE start gauge\nstart 9\n# HELP retries How often\n# TYPE retries counter\nretries{name=\"c\"} 2\n# HELP attempts Of pods\n# TYPE attempts counter\nattempts 3\n"
	want := "# HELP retries How often\n# TYPE retries counter\nretries{name=\"a b\"} 1\nretries{name=\"c\"} 2\n" +
		"# HELP start When\n# TYPE start gauge\nstart 7\n# HELP attempts Of pods\n# TYPE attempts counter\nattempts 3\n"
	if got := join([]string{api, scheduler}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := join([]string{api}); got != api {
		t.Errorf("one list alone changed:\n%s", got)
	}
}

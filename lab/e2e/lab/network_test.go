package lab

import (
	"net"
	"testing"
)

func host(address string) *net.IPNet {
	ip, n, err := net.ParseCIDR(address)
	if err != nil {
		panic(err)
	}
	n.IP = ip
	return n
}

// Another bridge had 10.77.0.0/24, the lab took the same, and its node could not
// be reached.
func TestALabTakesAddressesThatNothingElseHas(t *testing.T) {
	for name, c := range map[string]struct {
		used    map[int]bool
		foreign []*net.IPNet
		want    string
	}{
		"nothing else":            {nil, []*net.IPNet{host("127.0.0.1/8"), host("192.168.1.7/24")}, "10.77.0.1"},
		"another lab":             {map[int]bool{0: true}, nil, "10.77.1.1"},
		"another bridge":          {nil, []*net.IPNet{host("10.77.0.1/24")}, "10.77.1.1"},
		"a part of it":            {nil, []*net.IPNet{host("10.77.0.129/28")}, "10.77.1.1"},
		"the host's own network":  {nil, []*net.IPNet{host("10.77.3.4/16")}, "10.78.0.1"},
		"a wide one":              {nil, []*net.IPNet{host("10.8.0.6/8")}, "10.77.0.1"},
		"a wide one, met in ours": {map[int]bool{1: true}, []*net.IPNet{host("10.77.0.6/8")}, "10.77.2.1"},
	} {
		got, err := free(c.used, c.foreign)
		if err != nil || got.gateway() != c.want {
			t.Errorf("%s: %s, %v; want %s", name, got.gateway(), err, c.want)
		}
	}
	all := map[int]bool{}
	for number := range numbers {
		all[number] = true
	}
	if _, err := free(all, nil); err == nil {
		t.Error("with every number taken there was a network")
	}
}

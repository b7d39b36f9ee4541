package oracle

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAStalledServerGetsNoGrowingLoad(t *testing.T) {
	recovered := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-recovered }))
	defer server.Close()
	f := &Failover{hosts: []string{server.URL}, clients: []*http.Client{server.Client()}, wrote: map[string]bool{}}
	for number := range 100 {
		f.start(number)
	}
	close(recovered)
	f.asking.Wait()
	f.start(100)
	f.asking.Wait()
	if f.served.Reads+f.served.Writes != maxPending+1 || f.served.Failed != 0 {
		t.Errorf("wanted %d requests during the stall and one after it: %s", maxPending, f.served)
	}
}

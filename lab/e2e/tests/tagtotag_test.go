package tests

import (
	"path"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/labtest"
)

// successiveTags are enough for three committed upgrades in one lab.
var successiveTags = []string{labtest.From, labtest.To, labtest.Next, labtest.Unknown}

// fromTagToTag runs parts on one lab, each as a subtest with the name of its function. Each gets the installed release and the next
// one, so it can also run alone.
func (x *addOnBox) fromTagToTag(parts ...func(x *addOnBox, from, to string)) {
	usual := x.b.Env
	for _, part := range parts {
		name := path.Ext(runtime.FuncForPC(reflect.ValueOf(part).Pointer()).Name())[1:]
		if !x.t.Run(name, func(t *testing.T) {
			y := &addOnBox{x.on(t), x.has, x.mirror}
			y.b.Env = usual
			y.pullsFrom(k3s.Registry{})
			from := strings.Fields(labtest.Must(t, y.n, k3s.Binary, "--version"))[2]
			part(y, from, successiveTags[slices.Index(successiveTags, from)+1])
		}) {
			return
		}
	}
}

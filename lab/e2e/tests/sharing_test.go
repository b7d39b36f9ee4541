package tests

import (
	"os"
	"path"
	"reflect"
	"runtime"
	"testing"

	"belay.dev/lab/e2e/bad"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/release"
)

// inTurn runs parts on one lab, each as a subtest with the name of its function. Each gets new witnesses and the good releases. All
// but the last must leave K3s well and on its first version, so that each can also run alone.
func (x *box) inTurn(parts ...func(*box)) {
	usual := x.b.Env
	for _, part := range parts {
		name := path.Ext(runtime.FuncForPC(reflect.ValueOf(part).Pointer()).Name())[1:]
		if !x.t.Run(name, func(t *testing.T) {
			y := x.on(t)
			y.b.Env = usual
			y.offer(release.Default())
			y.c = connect(t, y.n)
			if err := oracle.Forget(t.Context(), y.c); err != nil {
				t.Fatal(err)
			}
			part(y)
		}) {
			return
		}
	}
}

// offerBad keeps the release as long as the lab, where it stays mounted.
func (x *box) offerBad(spec bad.Spec) {
	x.t.Helper()
	dir, err := os.MkdirTemp(x.dir, "bad")
	if err != nil {
		x.t.Fatal(err)
	}
	x.offer(badReleaseIn(x.t, dir, spec))
}

// eachFromHere returns what gives each of so many rows the node as it is now. A single row needs no saved disk.
func (x *box) eachFromHere(rows int) func(*testing.T) *box {
	x.t.Helper()
	if rows == 1 {
		return x.on
	}
	x.save("here")
	return func(t *testing.T) *box {
		y := x.on(t)
		y.reset("here")
		return y
	}
}

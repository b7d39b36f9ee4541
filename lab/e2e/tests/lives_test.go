package tests

import "belay.dev/lab/e2e/oracle"

// lives starts a writer without a watcher, for a test in which no write may be lost.
func (x *box) lives() {
	x.t.Helper()
	x.c = connect(x.t, x.n)
	x.startWriter()
	attemptsGrow(x.t, x.log, oracle.Acknowledged)
}

// lostNoWrite ends the writer, and demands all that was confirmed to it. It compares no other object.
func (x *box) lostNoWrite() {
	x.t.Helper()
	attemptsGrow(x.t, x.log, oracle.Acknowledged)
	x.hush()
	v := oracle.Judge(oracle.Evidence{Attempts: x.story, After: take(x.t, x.c)})
	x.t.Logf("oracle: %v; %s", oracle.Tally(x.story), v)
	if !v.OK() {
		x.t.Fail()
	}
}

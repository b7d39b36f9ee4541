package tests

import (
	"os"
	"testing"

	"belay.dev/lab/bench/labtest"
)

func TestMain(m *testing.M) {
	labtest.RemoveLabsAtSignal()
	os.Exit(m.Run())
}

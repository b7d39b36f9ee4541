package tests

import (
	"os"
	"testing"

	"belay.dev/lab/e2e/labtest"
)

func TestMain(m *testing.M) {
	labtest.RemoveLabsAtSignal()
	os.Exit(m.Run())
}

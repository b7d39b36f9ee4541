package tests

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"belay.dev/lab/bench/labtest"
)

func TestMain(m *testing.M) {
	labtest.RemoveLabsAtSignal()
	os.Exit(m.Run())
}

// sampleSeed reads BELAY_LAB_SAMPLE, by which `./dev test --share` keeps each test short.
func sampleSeed() (seed uint64, isSample bool) {
	seed, err := strconv.ParseUint(os.Getenv("BELAY_LAB_SAMPLE"), 10, 64)
	return seed, err == nil
}

// some returns the rows of a long table. A sample has only n of them, in their order.
func some[Row any](n int, rows []Row) []Row {
	seed, isSample := sampleSeed()
	if !isSample || n >= len(rows) {
		return rows
	}
	places := rand.New(rand.NewPCG(seed, uint64(len(rows)))).Perm(len(rows))[:n]
	slices.Sort(places)
	var drawn []Row
	for _, place := range places {
		drawn = append(drawn, rows[place])
	}
	return drawn
}

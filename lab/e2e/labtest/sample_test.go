package labtest

import (
	"slices"
	"strconv"
	"testing"
)

func TestSeedsReachEveryRowAndRepeatTheirChoice(t *testing.T) {
	rows, reached := []int{1, 2, 3, 4, 5, 6, 7}, map[int]bool{}
	two := func() []int { return Some(2, rows) }
	for seed := range 50 {
		t.Setenv("BELAY_LAB_SAMPLE", strconv.Itoa(seed))
		drawn := two()
		if len(drawn) != 2 || drawn[0] >= drawn[1] || !slices.Equal(drawn, two()) {
			t.Fatalf("seed %d draws %v", seed, drawn)
		}
		reached[drawn[0]], reached[drawn[1]] = true, true
	}
	t.Setenv("BELAY_LAB_SAMPLE", "")
	if len(reached) != len(rows) || !slices.Equal(Some(2, rows), rows) {
		t.Errorf("the seeds reach %v, and without one the rows are %v", reached, Some(2, rows))
	}
}

func TestSeedsReachEveryPairOfTwoTables(t *testing.T) {
	pairs := map[[2]int]bool{}
	for seed := range 50 {
		t.Setenv("BELAY_LAB_SAMPLE", strconv.Itoa(seed))
		first := Some(1, []int{0, 1})
		second := Some(1, []int{0, 1})
		pairs[[2]int{first[0], second[0]}] = true
	}
	if len(pairs) != 4 {
		t.Errorf("the seeds reach only %v", pairs)
	}
}

package gap

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Publish copies a record into benchmark-results/ of the clone at root. It then writes the table of this benchmark in
// docs/performance.md anew, from all its records there. The name of each begins with that of the benchmark.
func Publish[Setting, Run any](r *Record[Setting, Run], root, benchmark string, table func([]*Record[Setting, Run]) string) error {
	text, err := os.ReadFile(r.Path)
	if err != nil {
		return err
	}
	results := filepath.Join(root, "benchmark-results")
	if err := os.WriteFile(filepath.Join(results, filepath.Base(r.Path)), append(text, '\n'), 0o644); err != nil {
		return err
	}
	paths, err := filepath.Glob(filepath.Join(results, benchmark+"-*.jsonl"))
	if err != nil {
		return err
	}
	records := make([]*Record[Setting, Run], len(paths))
	for i, path := range paths {
		if records[i], err = ReadRecord[Setting, Run](path); err != nil {
			return err
		}
	}
	begin := fmt.Sprintf("<!-- %[1]s: written by ./dev bench %[1]s --publish -->", benchmark)
	return PutTable(filepath.Join(root, "docs", "performance.md"), begin, "<!-- /"+benchmark+" -->", table(records))
}

// Spread is the median of some seconds, with the least and the most.
func Spread(seconds []float64, decimals int) string {
	return fmt.Sprintf("%.[1]*[2]f s (%.[1]*[3]f–%.[1]*[4]f)", decimals, Median(seconds), slices.Min(seconds), slices.Max(seconds))
}

// Each takes one number of each run.
func Each[Run any](runs []Run, number func(Run) float64) []float64 {
	numbers := make([]float64, len(runs))
	for i, run := range runs {
		numbers[i] = number(run)
	}
	return numbers
}

// PutTable replaces what a page has between two marks.
func PutTable(page, begin, end, table string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, ok1 := strings.Cut(string(text), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok1 || !ok2 {
		return fmt.Errorf("%s has no place for the table: %s … %s", page, begin, end)
	}
	return os.WriteFile(page, []byte(before+begin+"\n"+table+end+after), 0o644)
}

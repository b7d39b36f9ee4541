package gap

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func opened(t *testing.T, path, setting string, runs ...[]int) *Record[string, []int] {
	t.Helper()
	r, err := OpenRecord[string, []int](path, setting, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, run := range runs {
		if err := r.Add(run); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func TestASeriesContinuesAfterAKill(t *testing.T) {
	path := filepath.Join(t.TempDir(), "runs.jsonl")
	opened(t, path, "a", []int{1}, []int{2})
	whole, _ := os.ReadFile(path)
	if err := os.WriteFile(path, append(whole, "\n[3,"...), 0o644); err != nil {
		t.Fatal(err)
	}
	opened(t, path, "a", []int{4})
	if runs := slices.Concat(opened(t, path, "a").Runs...); !slices.Equal(runs, []int{1, 2, 4}) {
		t.Errorf("read back: %v", runs)
	}
	if _, err := OpenRecord[string, []int](path, "b", false); err == nil || !strings.Contains(err.Error(), "--fresh") {
		t.Errorf("runs of two settings in one file: %v", err)
	}
	if _, err := OpenRecord[string, []int](path, "b", true); err != nil || len(opened(t, path, "b").Runs) != 0 {
		t.Errorf("a fresh series has old runs: %v", err)
	}
}

func TestPublishKeepsTheOtherSeriesAndTheRestOfThePage(t *testing.T) {
	root, cache := t.TempDir(), t.TempDir()
	for _, dir := range []string{"docs", "benchmark-results"} {
		if err := os.Mkdir(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	page, form := filepath.Join(root, "docs", "performance.md"), "# A\n<!-- b: written by ./dev bench b --publish -->\n%s<!-- /b -->\n# B\n"
	if err := os.WriteFile(page, fmt.Appendf(nil, form, "old\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	table := func(records []*Record[string, []int]) (rows string) {
		for _, r := range records {
			rows += fmt.Sprintln(r.Setting, r.Runs)
		}
		return rows
	}
	for _, name := range []string{"one", "two", "one"} {
		if err := Publish(opened(t, filepath.Join(cache, "b-"+name+".jsonl"), name, []int{7}), root, "b", table); err != nil {
			t.Fatal(err)
		}
	}
	if text, _ := os.ReadFile(page); string(text) != fmt.Sprintf(form, "one [[7] [7]]\ntwo [[7]]\n") {
		t.Error(string(text))
	}
}

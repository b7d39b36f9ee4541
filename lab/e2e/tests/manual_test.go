package tests

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"belay.dev/lab/e2e/labtest"
)

// inRepository is the whole path of one of the project's files.
func inRepository(t *testing.T, path string) string {
	t.Helper()
	whole, err := filepath.Abs(filepath.Join("../../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return whole
}

// blockOf is the first block of code that follows these words.
func blockOf(t *testing.T, page, after string) string {
	t.Helper()
	text, err := os.ReadFile(inRepository(t, page))
	_, rest, found := strings.Cut(string(text), after)
	if err != nil || !found {
		t.Fatalf("%s does not say %q: %v", page, after, err)
	}
	_, block, _ := strings.Cut(strings.Split(rest, "```")[1], "\n")
	return block
}

// commandsOf are the three lines of such a block.
func commandsOf(t *testing.T, page, after string) []string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(blockOf(t, page, after)), "\n")
	if len(lines) != 3 {
		t.Fatalf("%s has %d commands after %q", page, len(lines), after)
	}
	return lines
}

// types runs lines in root's home on the server, and returns all that they print.
func (x *box) types(lines ...string) string {
	x.t.Helper()
	return labtest.Must(x.t, x.n, "bash", "-e", "-o", "pipefail", "-c", "cd /root; exec 2>&1\n"+strings.Join(lines, "\n"))
}

func expectWords(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, wanted := range words {
		if !strings.Contains(text, wanted) {
			t.Fatalf("%s\nlacks %q", text, wanted)
		}
	}
}

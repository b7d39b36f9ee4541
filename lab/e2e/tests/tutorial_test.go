package tests

import (
	"cmp"
	"os"
	"regexp"
	"strings"
	"testing"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
)

// TestTutorial types every command of docs/manual/tutorial.md on a terminal, as
// its reader does. Only the release is the lab's, and the soaks are short.
func TestTutorial(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(inRepository(t, "docs/manual/tutorial.md"))
	if err != nil {
		t.Fatal(err)
	}
	x := newBoxOver(t, lab.Options{DiskMB: cloneDisk}, local)
	x.types("echo BELAY_MIRROR=" + x.b.Mirror + " >/etc/default/belay")
	printed := map[string]string{}
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		for line := range strings.Lines(block[1]) {
			line = strings.Replace(strings.TrimSpace(line), " stable", " "+labtest.To, 1)
			verb := strings.Fields(line)[1]
			if verb == "upgrade" || verb == "rehearse" || verb == "rollback" {
				line += " --soak 2s"
			}
			// `script` gives the command a terminal. A rollback across a minor version asks twice.
			answer := cmp.Or(map[string]string{"upgrade": "echo yes", "rollback": "echo yes; echo yes"}[verb], "true")
			typed := "(" + answer + "; until [ -e exit ]; do sleep 0.2; done) | TERM=dumb script -qc '" + line + "; echo $? >exit' /dev/null"
			printed[verb] = x.types("rm -f exit", typed, "echo exit $(cat exit)")
			t.Logf("%s\n%s", line, printed[verb])
			expectWords(t, printed[verb], "exit 0")
			if lines := strings.Count(printed[verb], "\n"); (verb == "status" || verb == "check") && lines > 25 {
				t.Errorf("%s prints %d lines", line, lines)
			}
		}
	}
	expectWords(t, printed["upgrade"], "The plan is ready", "Enter yes")
	expectWords(t, printed["rollback"], "and keep the data?")
	expectWords(t, printed["status"], "All nodes are ready", labtest.From)
	x.serves(labtest.From)
}

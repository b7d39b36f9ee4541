package main

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
)

// stepsOnly shows those of Belay's lines that end a step or turn the run, and keeps all for the case of an error.
type stepsOnly struct {
	to    io.Writer
	whole bytes.Buffer
	shown int
}

var result = regexp.MustCompile(`^\d\d:\d\d:\d\d ([✓✗↩].*)`)

func (s *stepsOnly) Write(text []byte) (int, error) {
	s.whole.Write(text)
	for {
		line, _, isWhole := bytes.Cut(s.whole.Bytes()[s.shown:], []byte("\n"))
		if !isWhole {
			return len(text), nil
		}
		s.shown += len(line) + 1
		if found := result.FindSubmatch(line); found != nil {
			fmt.Fprintf(s.to, "  %s\n", found[1])
		}
	}
}

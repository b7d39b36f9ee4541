package main

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
)

// stepsAndSummary shows the results of Belay's steps and the summary of the run. It keeps all output for the case of an error.
type stepsAndSummary struct {
	to    io.Writer
	whole bytes.Buffer
	shown int
	// The summary starts at the first empty line after a step.
	hasSteps, isInSummary bool
}

var result = regexp.MustCompile(`^\d\d:\d\d:\d\d ([✓✗↩!].*)`)

func (s *stepsAndSummary) Write(text []byte) (int, error) {
	s.whole.Write(text)
	for {
		line, _, isWhole := bytes.Cut(s.whole.Bytes()[s.shown:], []byte("\n"))
		if !isWhole {
			return len(text), nil
		}
		s.shown += len(line) + 1
		s.isInSummary = s.isInSummary || s.hasSteps && len(line) == 0
		if s.isInSummary {
			fmt.Fprintf(s.to, "%s\n", line)
		} else if found := result.FindSubmatch(line); found != nil {
			s.hasSteps = true
			fmt.Fprintf(s.to, "%s\n", found[1])
		}
	}
}

package belay

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"belay.dev/lab/e2e/oracle/loss"
)

const reportFormat = "report/v1"

// Report is what the tests read of report/v1. Nothing of it is believed that
// can be seen from outside.
type Report struct {
	Belay    string `json:"belay"`
	Run      string `json:"run"`
	From     string `json:"from"`
	To       string `json:"to"`
	Verdict  string `json:"verdict"`
	ExitCode *int   `json:"exit-code"`
	End      *struct {
		State string `json:"state"`
		Why   string `json:"why"`
	} `json:"end"`
	Next  []string     `json:"next"`
	Steps []StepReport `json:"steps"`
	Gates []GateReport `json:"gates"`
	Turn  *TurnReport  `json:"turn"`
	// Fall is why the stopped copy followed a swap of the binary alone.
	Fall *TurnReport `json:"fall"`
	// WentBackBy is the class of the way back that held.
	WentBackBy *string        `json:"went-back-by"`
	API        APIGap         `json:"api"`
	Lost       *LostReport    `json:"lost"`
	Stays      []string       `json:"stays"`
	Sites      []SiteReport   `json:"sites"`
	DNS        *DNSReport     `json:"dns"`
	Changes    *Changes       `json:"changes"`
	Posture    []Posture      `json:"posture"`
	About      *JournalReport `json:"journal"`
	Rehearsal  *Rehearsal     `json:"rehearsal"`
	// RehearsedStart is how long the start took when this upgrade was rehearsed.
	RehearsedStart string `json:"rehearsed-start"`
	Findings       []struct {
		Rule, Severity string
		Evidence       []string
	} `json:"findings"`
	LeftOpen  []LeftOpen        `json:"left-open"`
	Notes     []json.RawMessage `json:"notes"`
	PerNode   []NodeReport      `json:"per-node"`
	Nodes     []string
	FollowUps []struct{ Worse []string } `json:"follow-ups"`
	// JSON is the whole report, for its judge.
	JSON []byte `json:"-"`
}

// NodeReport is one node's part of a run of several.
type NodeReport struct {
	Node   string
	Report Report
}

// Of is the report of one node, or nil if the run did not include it.
func (r *Report) Of(node string) *Report {
	if len(r.PerNode) == 0 && slices.Contains(r.Nodes, node) {
		return r
	}
	for i, own := range r.PerNode {
		if own.Node == node {
			return &r.PerNode[i].Report
		}
	}
	return nil
}

// Step finds a step of any node by its id. It is empty if the plan has no such step.
func (r *Report) Step(id string) StepReport {
	node, _, _ := strings.Cut(id, ".")
	if own := r.Of(node); own != nil {
		for _, step := range own.Steps {
			if step.ID == id {
				return step
			}
		}
	}
	return StepReport{}
}

// LeftOpen is something that a run has left to the user.
type LeftOpen struct{ What, Name string }

// Rehearsal is the result of a rehearsal or a drill.
type Rehearsal struct {
	Outcome string
	At      string
	Notes   []string
	Objects struct {
		Stored, Served           int
		Deleted, Written, Rights []string
	}
}

// State is the end state, or empty while the run is open.
func (r *Report) State() string {
	if r == nil || r.End == nil {
		return ""
	}
	return r.End.State
}

// Changes is what the new version does differently.
type Changes struct {
	Compared []struct {
		What   string         `json:"what"`
		Before map[string]any `json:"before"`
		Now    map[string]any `json:"now"`
	} `json:"compared"`
	NewErrors []struct {
		Kind        string `json:"kind"`
		Count       int    `json:"count"`
		StillComing bool   `json:"still-coming"`
	} `json:"new-errors"`
}

// SiteReport is a site of an ingress controller, before and after.
type SiteReport struct {
	URL    string      `json:"url"`
	Before SiteAnswer  `json:"before"`
	Now    *SiteAnswer `json:"now"`
	Away   string      `json:"away"`
}

// DNSReport is what became of Belay's own questions to the cluster's DNS.
type DNSReport struct {
	Asked, Failed int
	Away          string
}

// SiteAnswer is how a site answered.
type SiteAnswer struct {
	Status int    `json:"status"`
	Took   string `json:"took"`
}

// StepReport is one step.
type StepReport struct {
	ID       string `json:"id"`
	Kind     string `json:"kind"`
	Back     bool   `json:"back"`
	State    string `json:"state"`
	Says     string `json:"says"`
	Attempts []struct{ Proof Proof }
}

// Proof has those fields of the steps' proofs that tests read.
type Proof struct {
	BootID   string `json:"boot-id"`
	Needless bool
	// Left is raw, because steps use this name for values of different types.
	Left json.RawMessage
}

// Proof is that of the last attempt.
func (s StepReport) Proof() Proof {
	if len(s.Attempts) == 0 {
		return Proof{}
	}
	return s.Attempts[len(s.Attempts)-1].Proof
}

// GateReport is one answer of a gate.
type GateReport struct {
	Step     string    `json:"step"`
	Name     string    `json:"name"`
	Back     bool      `json:"back"`
	Verdict  string    `json:"verdict"`
	Says     string    `json:"says"`
	At       time.Time `json:"at"`
	Evidence json.RawMessage
}

// TurnReport is why it went back.
type TurnReport struct {
	Step  *string      `json:"step"`
	Asked bool         `json:"asked"`
	Why   string       `json:"why"`
	Gates []GateReport `json:"gates"`
}

// APIGap is how long the API was away; times as Belay writes them (`8.1s`).
type APIGap struct {
	Forward, Back, Through *string
	Complete               bool
	Outages                []OutageReport
	// OnNode is what the node saw itself; over SSH only.
	OnNode *struct {
		Port     int
		Forward  *string
		Complete bool
		Closed   []OutageReport
	} `json:"on-node"`
}

// OutageReport is one stretch of time without a good answer.
type OutageReport struct {
	Causes map[string]int `json:"causes"`
}

// Sentence is for people.
func (g APIGap) Sentence() string {
	var parts []string
	for _, p := range []struct {
		name string
		gap  *string
	}{{"forward", g.Forward}, {"back", g.Back}, {"from the stop until the old version was back", g.Through}} {
		if p.gap != nil {
			parts = append(parts, readable(*p.gap)+" "+p.name)
		}
	}
	if len(parts) == 0 {
		return "none measured"
	}
	return strings.Join(parts, " + ")
}

// readable rounds a time for a line on a screen.
func readable(span string) string {
	d, err := time.ParseDuration(span)
	if err != nil {
		return span
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// LostReport lists what the abandoned version wrote.
type LostReport struct {
	Abandoned         string `json:"abandoned"`
	Complete          bool   `json:"complete"`
	Objects           []loss.Object
	Revision          int64  `json:"revision"`
	KeptRevision      int64  `json:"kept-revision"`
	AbandonedRevision *int64 `json:"abandoned-revision"`
	// Saved is the file with the user's objects, and the command that applies it.
	Saved *struct {
		File, Command string
		Objects       int
	} `json:"saved"`
}

// JournalReport is what the report says about its journal.
type JournalReport struct {
	Records int     `json:"records"`
	Unsound *string `json:"unsound"`
}

// ReadReport reads report.json.
func ReadReport(text []byte) (*Report, error) {
	r := Report{JSON: text}
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("report: %w", err)
	}
	if r.Belay != reportFormat {
		return nil, fmt.Errorf("report: format %q, not %s", r.Belay, reportFormat)
	}
	return &r, nil
}

// StoredReport is report.json of a run.
func (b *Belay) StoredReport(ctx context.Context, run string) (*Report, error) {
	text, err := b.OfRun(ctx, run, "report.json")
	if err != nil {
		return nil, err
	}
	return ReadReport(text)
}

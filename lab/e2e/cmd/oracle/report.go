package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/oracle"
	"belay.dev/lab/e2e/oracle/advisory"
)

func sight(ctx context.Context, a arguments) (*oracle.Sight, error) {
	c, err := connect(ctx, a)
	if err != nil {
		return nil, err
	}
	s, err := oracle.Look(ctx, c)
	if err != nil || a.node == "" {
		return s, err
	}
	n, err := lab.Find(a.node)
	if err != nil {
		return nil, err
	}
	return s, s.AddMachine(ctx, n.Name, n.Must)
}

func look(ctx context.Context, a arguments) error {
	s, err := sight(ctx, a)
	if err != nil {
		return err
	}
	b, err := json.Marshal(s)
	if err != nil {
		return err
	}
	fmt.Println(extent(s))
	return os.WriteFile(a.out, b, 0o600) // it holds Secrets
}

func extent(s *oracle.Sight) string {
	return fmt.Sprintf("%d nodes, %d add-ons, %d charts, %d objects", len(s.Nodes), len(s.AddOns), len(s.Charts), len(s.Objects))
}

func report(ctx context.Context, a arguments) error {
	if len(a.rest) != 1 {
		return errors.New("report takes one file, after the options: what `belay report --output json` prints")
	}
	text, err := os.ReadFile(a.rest[0])
	if err != nil {
		return err
	}
	truth, err := truthOf(ctx, a)
	if err != nil {
		return err
	}
	untrue, err := oracle.FalseClaims(text, truth)
	if err != nil {
		return err
	}
	if len(untrue) > 0 {
		fmt.Println(strings.Join(untrue, "\n"))
		return fmt.Errorf("%d claims are false", len(untrue))
	}
	fmt.Println("the report agrees with", extent(truth.After))
	return nil
}

func truthOf(ctx context.Context, a arguments) (truth oracle.Truth, err error) {
	truth.Kept, truth.Written = a.skipped, a.written
	if truth.Advisories, err = advisory.Read(a.knowledge); err != nil {
		return truth, err
	}
	if a.before != "" {
		b, err := os.ReadFile(a.before)
		if err != nil {
			return truth, err
		}
		if err := json.Unmarshal(b, &truth.Before); err != nil {
			return truth, fmt.Errorf("%s: %w", a.before, err)
		}
	}
	if a.images != "" {
		b, err := os.ReadFile(a.images)
		if err != nil {
			return truth, err
		}
		truth.Images = strings.Fields(string(b))
	}
	truth.After, err = sight(ctx, a)
	return truth, err
}

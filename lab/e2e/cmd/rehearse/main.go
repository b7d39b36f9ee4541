// Command rehearse measures how much a rehearsal slows the live API down.
// `./dev bench rehearse` runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"belay.dev/lab/e2e/belay"
	"belay.dev/lab/e2e/gap"
	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/labtest"
	"belay.dev/lab/e2e/release"
)

const labName = "rehearse"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	objects := flag.Int("objects", 1000, "ConfigMaps in the datastore")
	runs := flag.Int("runs", 3, "rehearsals")
	before := flag.Duration("before", 20*time.Second, "how long the API is measured before each")
	flag.Parse()
	if err := measure(ctx, *objects, *runs, *before); err != nil {
		fmt.Fprintln(os.Stderr, "rehearse:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, objects, runs int, before time.Duration) (err error) {
	if err := lab.Remove(ctx, labName); err != nil { // of a run that was killed
		return err
	}
	l, err := lab.Open(ctx, labName)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Down(context.WithoutCancel(ctx))) }()
	b, err := serverWith(ctx, l, objects)
	if err != nil {
		return err
	}
	kubeconfig, err := k3s.AdminConfig(ctx, b.Node)
	if err != nil {
		return err
	}
	fmt.Printf("%s → %s, %d more objects, %s\n", labtest.From, labtest.To, objects, gap.Machine())
	var ratios []float64
	for range runs {
		prober, err := gap.StartProber(ctx, kubeconfig)
		if err != nil {
			return err
		}
		time.Sleep(before)
		calm := len(prober.Shots())
		result, err := b.Run(ctx, "rehearse", "--to", labtest.To)
		shots := prober.Stop()
		if err != nil || result.Code != 0 {
			return errors.Join(err, fmt.Errorf("belay rehearse: %s", result))
		}
		was, is := show("before", shots[:calm]), show("during", shots[calm:])
		fmt.Printf("the rehearsal took %.0f s\n", result.Took.Seconds())
		ratios = append(ratios, is/was)
	}
	fmt.Printf("median latency of the live API, during ÷ before: %.2f (each run: %.2f)\n", gap.Median(ratios), ratios)
	return nil
}

func serverWith(ctx context.Context, l *lab.Lab, objects int) (*belay.Belay, error) {
	n, err := l.Up(ctx, "n1", lab.Options{})
	if err != nil {
		return nil, err
	}
	if err := k3s.Up(ctx, n, release.Default(), labtest.From, k3s.Options{}); err != nil {
		return nil, err
	}
	b, err := belay.Install(ctx, n)
	if err != nil {
		return nil, err
	}
	return b, errors.Join(b.Offer(ctx, release.Default()), gap.Fill(ctx, n, objects, 512))
}

// show prints the latencies of some requests, and returns their median in milliseconds.
func show(when string, shots []gap.Shot) float64 {
	var millis []float64
	for _, shot := range shots {
		if shot.OK {
			millis = append(millis, shot.End.Sub(shot.Start).Seconds()*1000)
		}
	}
	if len(millis) == 0 {
		fmt.Printf("%s: no request was answered\n", when)
		return math.NaN()
	}
	slices.Sort(millis)
	median := gap.Median(millis)
	fmt.Printf("%s: median %.1f ms, slowest 1 %% %.1f ms, %d of %d failed\n", when, median, millis[len(millis)*99/100], len(shots)-len(millis), len(shots))
	return median
}

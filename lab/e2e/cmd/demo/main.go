// Command demo shows Belay once, from nothing to nothing: `./dev demo`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"belay.dev/lab/e2e/lab"
)

const usage = `usage: ./dev demo [--real] [--keep]

Belay upgrades a test server while a client queries the cluster's DNS. Then it
tries a bad release, and rolls back automatically. Both reports are saved in the
current directory.

  --real    use only official K3s releases (needs internet access), and do not
            fall back to the lab's releases
  --keep    keep the server running; open a shell with: ./dev lab sh demo/n1
`

const onYourServer = `
On your own server, with Belay installed (docs/manual/install.md):
  belay versions             # lists the available upgrades
  belay check --to VERSION   # lists the risks; changes nothing
  belay upgrade --to VERSION # shows the plan and asks for confirmation
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	f := flag.NewFlagSet("demo", flag.ContinueOnError)
	f.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	real := f.Bool("real", false, "")
	keep := f.Bool("keep", false, "")
	fetch := f.Bool("fetch", false, "") // ./dev downloads while it builds
	try := f.String("try", "", "")      // ./dev prefers the official releases in this directory
	if err := f.Parse(os.Args[1:]); errors.Is(err, flag.ErrHelp) {
		return
	} else if err != nil || f.NArg() > 0 {
		if err == nil {
			f.Usage()
		}
		os.Exit(2)
	}
	var err error
	switch {
	case *fetch:
		_, err = download(ctx)
	case *try != "":
		err = demoWithFallback(ctx, *try, *keep)
	default:
		err = demo(ctx, *real, *keep)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

const labName = "demo"

// demoWithFallback continues with the lab's own releases if the official ones do not work. No test runs those in the lab.
func demoWithFallback(ctx context.Context, official string, keep bool) error {
	if err := os.Setenv("BELAY_LAB_RELEASES", official); err != nil {
		return err
	}
	err := demo(ctx, true, keep)
	if err == nil || ctx.Err() != nil {
		return err
	}
	say(fmt.Sprintf("the official K3s does not work in this test server: %v", err))
	say("continuing with the lab's own releases. On two CPUs, the first build can take half an hour")
	if err := os.Unsetenv("BELAY_LAB_RELEASES"); err != nil {
		return err
	}
	if stages := os.Getenv("STAGES"); stages != "" {
		build := exec.CommandContext(ctx, stages, "build", "releases")
		build.Stdout, build.Stderr = os.Stderr, os.Stderr
		if err := build.Run(); err != nil {
			return fmt.Errorf("build the lab's releases: %w", err)
		}
	}
	return demo(ctx, false, keep)
}

func demo(ctx context.Context, real, keep bool) error {
	cast := bench()
	if real {
		var err error
		if cast, err = download(ctx); err != nil {
			return err
		}
	}
	// What an earlier demo left that was killed.
	if err := lab.Remove(ctx, labName); err != nil {
		return err
	}
	l, err := lab.Open(ctx, labName)
	if err != nil {
		return err
	}
	l.Progress = say
	shown := show(ctx, l, cast)
	if keep {
		say("the server is still running: ./dev lab sh demo/n1. To remove it: ./dev lab down --lab demo")
	} else if err := l.Down(context.WithoutCancel(ctx)); err != nil {
		return errors.Join(shown, fmt.Errorf("remove the test server: %w", err))
	}
	if shown == nil {
		fmt.Print(onYourServer)
	}
	return shown
}

func say(line string) { fmt.Fprintln(os.Stderr, "·", line) }

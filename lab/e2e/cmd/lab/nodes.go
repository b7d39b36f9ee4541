package main

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"belay.dev/lab/e2e/k3s"
	"belay.dev/lab/e2e/lab"
	"belay.dev/lab/e2e/layout"
	"belay.dev/lab/e2e/release"
)

func flags(name string) *flag.FlagSet {
	f := flag.NewFlagSet("lab "+name, flag.ContinueOnError)
	f.SetOutput(os.Stderr)
	return f
}

func parse(f *flag.FlagSet, args []string) error {
	if err := f.Parse(args); err != nil {
		return fmt.Errorf("%w: %v", errUsage, err)
	}
	return nil
}

func say(line string) { fmt.Fprintln(os.Stderr, "·", line) }

func up(ctx context.Context, args []string) error {
	f := flags("up")
	labName := f.String("lab", lab.Default, "")
	name := f.String("name", "n1", "")
	tag := f.String("tag", "v1.35.4+k3s1", "")
	diskMB := f.Int("disk", 0, "")
	store := f.String("datastore", "", "")
	place := f.String("layout", "plain", "")
	log := f.String("log", "", "")
	images := f.Int("images", 0, "")
	addOns := f.Bool("add-ons", false, "")
	bare := f.Bool("bare", false, "")
	newer := f.Bool("debian-13", false, "")
	servers := f.Int("servers", 1, "")
	agents := f.Int("agents", 0, "")
	if err := parse(f, args[1:]); err != nil {
		return err
	}
	if *servers > 1 && *store == "" {
		*store = k3s.Etcd.String()
	}
	datastore, err := k3s.ParseDatastore(*store)
	if err != nil {
		return fmt.Errorf("%w: %v", errUsage, err)
	}
	if *servers > 1 && datastore == k3s.SQLite {
		return fmt.Errorf("%w: several servers cannot share %s", errUsage, datastore)
	}
	setup := k3s.Options{Datastore: datastore, Log: *log, Images: k3s.Images{Archives: *images, KB: 1024, Each: 10 * time.Second}}
	if setup.Layout, err = layout.Parse(*place); err != nil {
		return fmt.Errorf("%w: %v", errUsage, err)
	}
	if !*bare {
		if _, err := release.Default().Binary(*tag); err != nil {
			return err // before anything is made
		}
	}
	l, err := lab.Open(ctx, *labName)
	if err != nil {
		return err
	}
	l.Progress = say
	begin := time.Now()
	setup.AddOns = k3s.AddOns{DNS: *addOns, Chart: *addOns}
	opt := lab.Options{DiskMB: *diskMB, K3s: setup, Servers: *servers, Agents: *agents, Debian13: *newer}
	n, err := l.Up(ctx, *name, opt)
	if err != nil {
		return err
	}
	say(fmt.Sprintf("%s/%s booted at %s in %s", l.Name, n.Name, n.Address, time.Since(begin).Round(10*time.Millisecond)))
	if *bare {
		return nil
	}
	there, err := k3s.Installed(ctx, n)
	if err != nil {
		return err
	}
	if there {
		say("K3s is installed already; waiting for it")
	} else {
		say("installing K3s " + *tag)
	}
	begin = time.Now()
	if _, _, err := l.StartCluster(ctx, n, release.Default(), *tag, opt); err != nil {
		return err
	}
	say(fmt.Sprintf("K3s is READY and all nodes are Ready after %s", time.Since(begin).Round(100*time.Millisecond)))
	fmt.Printf("./dev lab sh %s k3s kubectl get nodes\n", label(l.Name, n.Name))
	return nil
}

func down(ctx context.Context, args []string) error {
	f := flags("down")
	labName := f.String("lab", lab.Default, "")
	all := f.Bool("all", false, "")
	if err := parse(f, args[1:]); err != nil {
		return err
	}
	if *all {
		return lab.DownAll(ctx)
	}
	if f.NArg() == 0 {
		return lab.Remove(ctx, *labName)
	}
	for _, arg := range f.Args() {
		n, err := lab.Find(arg)
		if err != nil {
			return err
		}
		if err := n.Remove(ctx); err != nil {
			return err
		}
	}
	return nil
}

func status(_ context.Context, _ []string) error {
	all, err := lab.All()
	if err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Println("no labs")
	}
	for _, l := range all {
		fmt.Printf("lab %s\n", l.Name)
		for _, n := range l.Nodes {
			power := "off"
			if n.Running() {
				power = "on"
			}
			size := "host"
			if n.DiskMB > 0 {
				size = strconv.Itoa(n.DiskMB) + " MB"
			}
			fmt.Printf("  %-12s %-12s power %-4s disk %-8s saves %s\n", n.Name, n.Address, power, size, strings.Join(n.Saves(), " "))
		}
	}
	left, err := lab.Leftovers()
	if err != nil {
		return err
	}
	for _, x := range left {
		fmt.Println("left over:", x)
	}
	if len(left) > 0 {
		return fmt.Errorf("%d things are left over: run ./dev lab down --all", len(left))
	}
	fmt.Println("nothing left over")
	return nil
}

func label(labName, name string) string {
	if labName == lab.Default {
		return name
	}
	return labName + "/" + name
}

func shell(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	command := args[2:]
	if len(command) == 0 {
		command = []string{"bash", "--login"}
	}
	cmd, err := n.Command(ctx, command...)
	if err != nil {
		return err
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err = cmd.Run()
	if exit, ok := err.(*exec.ExitError); ok && exit.ExitCode() > 0 {
		return exitCode(exit.ExitCode())
	}
	return err
}

func power(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	begin := time.Now()
	switch args[0] {
	case "boot":
		err = n.Boot(ctx)
	case "stop":
		err = n.Stop(ctx)
	case "power-cut":
		err = n.PowerCut(ctx)
	}
	if err == nil {
		say(fmt.Sprintf("%s in %s", args[0], time.Since(begin).Round(10*time.Millisecond)))
	}
	return err
}

func disk(ctx context.Context, args []string) error {
	if len(args) != 3 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	begin := time.Now()
	if args[0] == "save" {
		err = n.Save(ctx, args[2])
	} else {
		err = n.Reset(ctx, args[2])
	}
	if err == nil {
		say(fmt.Sprintf("%s in %s; the node is off", args[0], time.Since(begin).Round(10*time.Millisecond)))
	}
	return err
}

func put(ctx context.Context, args []string) error {
	if len(args) != 4 && len(args) != 5 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	mode := uint64(0o644)
	if len(args) == 5 {
		if mode, err = strconv.ParseUint(args[4], 8, 32); err != nil {
			return fmt.Errorf("%w: mode %q", errUsage, args[4])
		}
	}
	return n.PutFile(ctx, args[2], args[3], fs.FileMode(mode))
}

func get(ctx context.Context, args []string) error {
	if len(args) != 3 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	b, err := n.Get(ctx, args[2])
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(b)
	return err
}

func placeBelay(ctx context.Context, args []string) error {
	if len(args) != 4 {
		return errUsage
	}
	n, err := lab.Find(args[1])
	if err != nil {
		return err
	}
	return n.InstallBelay(ctx, args[2], args[3])
}

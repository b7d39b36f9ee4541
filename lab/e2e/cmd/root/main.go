// Command root makes the Debian root of the nodes, so that this can happen while the compilers work.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"

	"belay.dev/lab/e2e/root"
)

func main() {
	newer := flag.Bool("debian-13", false, "also make the root with Debian 13")
	kernels := flag.Bool("kernels", false, "also make the root of the virtual machine")
	databases := flag.Bool("databases", false, "also make the root with database servers")
	flag.Parse()
	ensure := root.Ensure
	if *newer {
		ensure = root.EnsureDebian13
	}
	if *databases {
		ensure = root.EnsureWithDatabases
	}
	if *kernels {
		ensure = root.EnsureWithKernels
	}
	if _, err := ensure(context.Background(), func(line string) { fmt.Println(line) }); err != nil {
		fmt.Fprintln(os.Stderr, "root:", err)
		os.Exit(1)
	}
}

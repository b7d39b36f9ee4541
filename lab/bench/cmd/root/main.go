// Command root makes the Debian root of the nodes, so that this can happen while the compilers work.
package main

import (
	"context"
	"fmt"
	"os"

	"belay.dev/lab/bench/root"
)

func main() {
	if _, err := root.Ensure(context.Background(), func(line string) { fmt.Println(line) }); err != nil {
		fmt.Fprintln(os.Stderr, "root:", err)
		os.Exit(1)
	}
}

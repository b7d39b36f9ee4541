package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
)

// reachOut opens each of the places that a test has named, and prints whether it could.
func reachOut(places string) {
	for place := range strings.SplitSeq(places, ",") {
		var opened io.Closer
		var err error
		if kind, where, _ := strings.Cut(place, "="); kind == "file" {
			opened, err = os.Open(where)
		} else {
			opened, err = net.DialTimeout(kind, where, 3*time.Second)
		}
		if err != nil {
			fmt.Println("lab-fault: missed", place)
			continue
		}
		_ = opened.Close() // nothing was written
		fmt.Println("lab-fault: reached", place)
	}
}

// Command branches takes one of two branches and prints its coverage counters.
package main

import (
	"os"
	"runtime/coverage"
)

func main() {
	if os.Args[1] == "left" {
		println("left")
	} else {
		println("right")
	}
	_ = coverage.WriteCounters(os.Stdout)
}

package weirtest_test

import (
	"flag"
	"testing"

	"weir/spec/soak"
)

// TestMain leaves the examples to the soak. They have failovers and short timeouts in real time, and an example cannot skip itself.
func TestMain(m *testing.M) {
	if !soak.Enabled() {
		if err := flag.Set("test.skip", "^Example"); err != nil {
			panic(err)
		}
	}
	m.Run()
}

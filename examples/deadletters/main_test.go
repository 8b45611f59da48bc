package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/sim/weirtest"
)

func TestTheJobThatFailsBecomesADeadLetter(t *testing.T) {
	const want = `2 squared is 4
"three" is not a number
"three" is not a number
"three" is not a number
4 squared is 16
dead letter: "three", after 3 deliveries
`
	weirtest.Simulate(t, 1, func(t *testing.T, cluster *weirtest.Cluster) {
		var out strings.Builder
		if err := run(t.Context(), cluster.Connect(), &out); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, out.String()); diff != "" {
			t.Errorf("the output (-want +got):\n%s", diff)
		}
	})
}

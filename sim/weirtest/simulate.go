package weirtest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// Simulate runs a test in virtual time, once for each seed from 0 on, as a subtest "seed=N" with a cluster of its own. The seed decides about
// delays, elections and RandomFaults: the same seed gives the same run as long as the test itself is deterministic. Goroutines that
// write to one connection at the same instant are not: give each its own connection.
//
// Time advances only while all goroutines are blocked: time.Sleep(time.Hour) takes about 50 ms with one server. The rules of
// testing/synctest apply: the test must end its goroutines and must not wait for anything external, such as a real network connection or a
// file lock. Create nats.go connections with Connect, or with Options; the test must close the latter itself.
func Simulate(t *testing.T, seeds int, test func(t *testing.T, c *Cluster), opts ...Option) {
	t.Helper()
	defer dropTimers()
	for seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("to run it again: go test -run '^%s$'", strings.ReplaceAll(t.Name(), "/", "$/^"))
				}
			}()
			synctest.Test(t, func(t *testing.T) {
				test(t, Start(t, append([]Option{Seed(uint64(seed)), inSeries}, opts...)...))
			})
		})
	}
}

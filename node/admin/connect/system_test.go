package connect_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/node/admin/connect"
	"weir/sim/weirtest"
)

func TestSlowAnswerReachesAUserOfAnotherAccount(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		nc := &connect.Conn{Conn: c.Connect()}
		// This subscriber stands in for an import of the system account's API.
		_, err := nc.Subscribe(nc.API("META.PLACEMENT"), func(m *nats.Msg) {
			time.Sleep(5 * time.Second)
			_ = m.Respond([]byte("late")) // or the request fails
		})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var hints bytes.Buffer
		for range 2 {
			if answer, err := nc.SystemRequest(ctx, "META.PLACEMENT", nil, &hints); err != nil || string(answer.Data) != "late" {
				t.Fatalf("%v, %v", answer, err)
			}
		}
		if strings.Count(hints.String(), "not in the system account") != 1 {
			t.Errorf("the hints are %q, want one", &hints)
		}
	})
}

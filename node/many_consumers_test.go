package node_test

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/model/jsapi"
)

// runMoving is runUntil for a stream whose messages visit all its consumers. It also checks the visits of each step.
func (r *pendingRig) runMoving(text string, done func(*consumer.State) bool) {
	r.t.Helper()
	const visitsMax = 400_000
	moved := func() uint64 { // messages that were stored, and those that were removed
		state := r.machine.State()
		return 2*state.LastSeq - state.Msgs
	}
	before := moved()
	r.afterStep = func() {
		now := moved()
		if visits := (now - before) * uint64(r.machine.State().Consumers); visits > visitsMax {
			r.t.Fatalf("a step visits %d consumers, want at most %d", visits, visitsMax)
		}
		before = now
	}
	r.runUntil(text, done)
	r.afterStep = nil
}

func TestBurstsForManyConsumersAreSpreadOverSteps(t *testing.T) {
	const consumers, messages, explicit = jsapi.ConsumersDefaultMax, 1000, `"ack_policy":"explicit"`
	burst := strings.Repeat("PUB s.0 0\r\n\r\n", messages)
	for _, c := range []struct{ name, stream, consumer string }{
		{"publishes", "", explicit},
		{"in memory", `,"storage":"memory"`, explicit},
		{"with a filter", "", explicit + `,"filter_subjects":["s.0","s.1"]`},
		{"beyond a limit", `,"max_msgs_per_subject":1`, `"ack_policy":"none"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newPendingRig(t, c.stream, 0)
			r.fill(consumers, c.consumer)
			r.runMoving(burst, func(s *consumer.State) bool { return s.LastSeq() == messages })
		})
	}
	t.Run("acks that remove messages", func(t *testing.T) {
		r := newPendingRig(t, `,"retention":"interest"`, messages)
		r.fill(1, explicit)
		var acks strings.Builder
		for i := 1; i <= messages; i++ {
			r.pub(1, "$JS.API.CONSUMER.CREATE.S.late"+itoa(i), "", `{"stream_name":"S","config":{"deliver_policy":"new",`+explicit+"}}")
			fmt.Fprintf(&acks, "PUB $JS.ACK.S.c0.1.%d.%[1]d.1.0 0\r\n\r\n", i)
		}
		r.runMoving(acks.String(), func(*consumer.State) bool { return r.machine.State().Msgs == 0 })
	})
	t.Run("deliveries and their eviction", func(t *testing.T) {
		const kept = 50
		r, burst := newPendingRig(t, `,"max_msgs":`+itoa(kept), 0), strings.Repeat("PUB s.0 0\r\n\r\n", kept)
		r.fill(consumers, explicit)
		for i := range consumers {
			r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c"+itoa(i), "out", itoa(kept))
		}
		r.runMoving(burst, pendingAre(kept))
		r.runMoving(burst, pendingAre(0))
	})
}

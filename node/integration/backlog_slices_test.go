package integration

import (
	"strings"
	"testing"

	"weir/node/replica"
	"weir/spec/gate"
)

// TestFloodOfSmallMessagesIsAppliedInShortSteps has one account, whose messages have piled up during a sync.
func TestFloodOfSmallMessagesIsAppliedInShortSteps(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages, stepMax = 50_000, 3 * replica.BatchCommandsMax
	for _, storage := range []string{"file", "memory"} {
		t.Run(storage, func(t *testing.T) {
			r, stored := newPendingRig(t, `,"storage":"`+storage+`"`, 0), uint64(0)
			r.runWithin(1<<20, strings.Repeat("PUB s.0 0\r\n\r\n", messages), func() bool {
				before := stored
				if stored = r.machine.State().LastSeq; stored-before > stepMax {
					t.Fatalf("a step stores %d messages, want at most %d", stored-before, stepMax)
				}
				return stored == messages
			})
		})
	}
}

// TestBatchIsJudgedWithTheDeliveriesAheadOfIt commits a batch that evicts what all consumers are about to be sent.
func TestBatchIsJudgedWithTheDeliveriesAheadOfIt(t *testing.T) {
	const consumers, messages = 100, 1000
	r := newPendingRig(t, `,"allow_atomic":true,"max_msgs":`+itoa(messages), messages)
	r.fill(0, "")
	var pulls strings.Builder
	for i := range consumers {
		name := "c" + itoa(i)
		r.pub(1, "$JS.API.CONSUMER.CREATE.S."+name, "", `{"stream_name":"S","config":{"durable_name":"`+name+`","ack_policy":"explicit"}}`)
		pulls.WriteString("PUB $JS.API.CONSUMER.MSG.NEXT.S." + name + " out 4\r\n1000\r\n")
	}
	commit := r.stageBatch("b", messages, "s.#", "A: b")
	r.read(1)
	r.node.StepAll(r.parse(pulls.String()))
	r.runWithin(1<<20, commit, func() bool { return strings.Contains(r.out[1].String(), "MSG in") })
	if _, answer, _ := strings.Cut(r.read(1), "MSG in"); !strings.Contains(answer, "smaller batches") {
		t.Errorf("the answer is %.200q", answer)
	}
}

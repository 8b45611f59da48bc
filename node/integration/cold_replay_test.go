package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/node/engine"
	"weir/node/event"
)

// coldRig returns a server whose streams are on the disk only. Stream S has messages of 1 kB on S.0, S.1 and so on, in turn.
func coldRig(t *testing.T, messages, subjects int) *rig {
	r := newRig(t, func(c *engine.Config) {
		c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.JetStream.BlockBytes = 1, 1, 512<<10
	}).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["S.*"]}`)
	r.mustAPI("STREAM.CREATE.OTHER", `{"name":"OTHER"}`)
	var names []string
	for i := range subjects {
		names = append(names, fmt.Sprint("S.", i))
	}
	r.burst(1, 1000, "OTHER")
	r.burst(messages, 1000, names...)
	r.pass(1)
	r.open(2, `"headers":true`)
	r.send(2, "SUB to 1\r\n")
	return r
}

// replaySubject has the messages of one subject of a coldRig delivered to connection 2.
func (r *rig) replaySubject(i int) {
	r.mustAPI(fmt.Sprint("CONSUMER.CREATE.S.C", i), fmt.Sprintf(`{"stream_name":"S","config":{"ack_policy":"none","filter_subject":"S.%d"}}`, i))
	r.pub(2, fmt.Sprint("$JS.API.CONSUMER.MSG.NEXT.S.C", i), "to", "1000")
}

func TestFilteredReplayReadsLittle(t *testing.T) {
	const messages = 2000
	for _, c := range []struct{ oneIn, reads, bytes int }{
		{oneIn: 10, reads: 50, bytes: 2200_000}, // reading each message and its place would take 400
		{oneIn: 100, reads: 50, bytes: 30_000},
	} {
		r := coldRig(t, messages, c.oneIn)
		reads, bytes := 0, 0
		r.disk.OnOp(func(op memfs.Op) {
			if op.Kind == memfs.OpRead && strings.HasSuffix(op.Name, ".blk") {
				reads++
				bytes += op.Len
			}
		})
		r.replaySubject(3)
		got := strings.Count(r.read(2), "MSG S.3 ")
		if got != messages/c.oneIn || reads == 0 || reads > c.reads || bytes > c.bytes {
			t.Errorf("%+v: got %d messages with %d reads of %d bytes", c, got, reads, bytes)
		}
	}
}

func TestGetDoesNotWaitBehindReplays(t *testing.T) {
	const replays, each, aheadMax = 200, 8, 64
	r := coldRig(t, replays*each, replays)
	var held []event.Op
	r.submitted = func([]event.Op) {
		r.ops = slices.DeleteFunc(r.ops, func(op event.Op) bool {
			replay := op.Kind == event.Fetch && !op.ForGet
			if replay {
				held = append(held, op)
			}
			return replay
		})
	}
	for i := range replays {
		r.replaySubject(i)
	}

	if len(held) == 0 {
		t.Fatal("the replays do not read from the disk")
	}
	for len(held) > 0 {
		r.mustAPI("STREAM.MSG.GET.OTHER", `{"seq":1}`)
		r.mustAPI("STREAM.MSG.GET.S", `{"seq":1}`)

		ops, ahead := held, 1
		held = nil
		for i := 1; i < len(ops); i++ {
			if !ops[i].Loc.Follows(&ops[i-1].Loc) {
				ahead++
			}
		}
		if ahead > aheadMax {
			t.Fatalf("the disk has %d reads of replays, want at most %d", ahead, aheadMax)
		}
		for _, done := range r.node.Storage().Do(ops, nil) {
			r.node.Step(event.Input{Kind: event.Done, Done: done})
		}
		r.settle()
	}
	if got := strings.Count(r.read(2), "MSG S."); got != replays*each {
		t.Errorf("the replays have got %d messages, want %d", got, replays*each)
	}
}

// The disk serves a consumer's reads by sequence, but its redeliveries leave in the order in which they fell due.
func TestColdRedeliveriesKeepTheirOrder(t *testing.T) {
	const messages = 8
	r := coldRig(t, 1000, 1)
	r.mustAPI("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	pull := func() (acks, seqs []string) {
		r.pub(2, "$JS.API.CONSUMER.MSG.NEXT.S.C", "to", fmt.Sprint(messages))
		for _, word := range strings.Fields(r.read(2)) {
			if strings.HasPrefix(word, "$JS.ACK.") {
				tokens := strings.Split(word, ".")
				acks, seqs = append(acks, word), append(seqs, tokens[len(tokens)-4])
			}
		}
		return acks, seqs
	}
	acks, want := pull()
	slices.Reverse(acks)
	slices.Reverse(want)
	for _, ack := range acks {
		r.pub(2, ack, "", "-NAK")
	}

	var read []uint64
	r.submitted = func(ops []event.Op) {
		for i := range ops {
			if ops[i].Kind == event.Fetch {
				read = append(read, ops[i].Loc.Seq)
			}
		}
	}
	if _, got := pull(); !slices.Equal(got, want) {
		t.Errorf("the redeliveries are %v, want %v", got, want)
	}
	if len(read) != messages || slices.Index(read, 1) > slices.Index(read, 2) {
		t.Errorf("the disk has read %v, want %d messages, and message 1 before message 2", read, messages)
	}
}

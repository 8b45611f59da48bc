package mqtt

import (
	"fmt"
	"testing"
	"time"

	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/queue"
	"weir/model/mqtt/internal/retained"
)

func TestCheckpointsFollowCollectionsAcrossTheirChunks(t *testing.T) {
	const publisher, lifetimeSeconds = 2, 10_000
	retain := func(bytes int) func(*fixture, int) {
		return func(f *fixture, i int) {
			op := publishOp(publisher, fmt.Sprint("retained.", i), 0, bytes)
			op.Message.Retain = true
			f.do(op)
		}
	}
	enqueue := func(f *fixture, i int) {
		op := publishOp(publisher, "queued", 1, 1)
		op.Message.Expiry = uint32(lifetimeSeconds + i)
		f.do(op)
	}
	expire := func(f *fixture, i int) {
		f.now = 2 + int64(lifetimeSeconds+i)*int64(time.Second)
		f.Tick()
	}

	for _, c := range []struct {
		name        string
		kind        uint64
		size        int
		add, remove func(f *fixture, i int)
	}{
		{
			name: "sessions", kind: codec.SessionSections, size: mailboxesPerSection,
			add:    func(f *fixture, i int) { f.away(fmt.Sprint(i), Filter{Pattern: "other"}) },
			remove: func(f *fixture, i int) { f.do(connectOp(1, fmt.Sprint(i)), Op{Kind: Disconnect, Conn: 1}) },
		},
		{name: "retained messages", kind: codec.RetainedSections, size: retained.ValuesPerSection, add: retain(1), remove: retain(0)},
		{name: "queues", kind: codec.QueueSections, size: queue.RunLength, add: enqueue, remove: expire},
		{name: "lifetimes", kind: codec.LifetimeSections, size: held.LifetimesPerSection, add: enqueue, remove: expire},
		{name: "keys", kind: codec.KeySections, size: held.SequencesPerPage, add: enqueue, remove: expire},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture()
			f.away("offline", Filter{Pattern: "queued"})
			f.do(connectOp(publisher, "publisher"))

			grown := f.acrossChunks(t, c.kind, c.size, c.add)
			shrunk := f.acrossChunks(t, c.kind, c.size, c.remove)
			if grown < 2 || shrunk > 1 {
				t.Errorf("the collection has grown to %d chunks and shrunk to %d, so it has not crossed a boundary both ways", grown, shrunk)
			}
		})
	}
}

// acrossChunks takes a step for each element of a little more than two chunks, and returns how many sections of a kind the checkpoint then
// has. Near a boundary, it reloads the table after each step, so that no other step can mark a chunk that this one has failed to mark.
func (f *fixture) acrossChunks(t *testing.T, kind uint64, size int, step func(*fixture, int)) (chunks int) {
	const near = 3
	for i := range 2*size + near + 1 {
		step(f, i)
		if (i+near)%size <= 2*near {
			digest, stats := f.Digest(), f.Stats()
			f.reload(t)
			expect(t, fmt.Sprint("the counts after step ", i), f.Stats(), stats)
			expect(t, fmt.Sprint("the digest after step ", i), f.Digest(), digest)
		}
	}

	for section := range f.sections {
		if section&^codec.SectionNumberMask == kind {
			chunks++
		}
	}
	return chunks
}

func TestArchivesKeepMessagesAcrossTheirRecords(t *testing.T) {
	for _, count := range []int{messagesPerRecord - 1, messagesPerRecord, messagesPerRecord + 1, 2*messagesPerRecord + 1} {
		f := newFixture()
		f.away("offline", Filter{Pattern: "queued"})
		f.send(count, "queued", 1, 10_000)

		capture, _ := f.Capture()
		expect(t, "the captured messages", len(capture.messages), count)
		restored, accepted := f.restored(t, capture.Archive())
		expect(t, fmt.Sprint("the acceptance of ", count, " messages"), accepted, true)
		expect(t, fmt.Sprint("the state with ", count, " messages"), restored.lasting(), f.lasting())
	}
}

package fetch

import (
	"slices"
	"testing"

	"weir/disk/msgstore"
	"weir/node/event"
)

func ignore(*msgstore.Msg, error) {}

// serve completes the reads that the queue starts next, the last one first, and returns the calls of the disk that they take.
func serve(q *Queue) (calls int) {
	ops, _ := q.Flush(nil)
	for i := len(ops) - 1; i >= 0; i-- {
		if i == 0 || !ops[i].Loc.Follows(&ops[i-1].Loc) {
			calls++
		}
		q.Done(&event.Completion{Ticket: ops[i].Ticket})
	}
	return calls
}

func TestConsumersShareCallsOfTheDisk(t *testing.T) {
	const consumers, each = 50, 16
	for _, c := range []struct {
		name     string
		seq      func(consumer, i uint64) uint64
		callsMax int
	}{
		{"different subjects", func(consumer, i uint64) uint64 { return 1 + consumer + i*scattered }, each},
		{"the same messages", func(_, i uint64) uint64 { return 1 + i }, consumers},
		{"overlapping messages", func(consumer, i uint64) uint64 { return 1 + consumer + i }, consumers},
	} {
		q := New(&evenBlock{}, Max, BytesMax)
		answered := 0
		for consumer := range uint64(consumers) {
			for i := range uint64(each) {
				q.Add(Request{Seq: c.seq(consumer, i), Bytes: messageBytes, AnyOrder: true}, func(*msgstore.Msg, error) { answered++ })
			}
		}
		if calls := serve(q) + serve(q); calls > c.callsMax || answered != consumers*each {
			t.Errorf("%s: %d calls serve %d reads, want at most %d for %d", c.name, calls, answered, c.callsMax, consumers*each)
		}
	}
}

// Gets, MQTT sessions, schedules and dead letters act in the order of their callbacks.
func TestOtherReadsKeepTheirOrderBesideASweep(t *testing.T) {
	for _, forGet := range []bool{false, true} {
		q := New(&evenBlock{}, Max, BytesMax)
		for seq := uint64(4 * Max); seq > 0; seq-- {
			q.Add(Request{Seq: seq, Bytes: messageBytes, AnyOrder: true}, ignore)
		}
		var got []uint64
		want := []uint64{900, 3, 500, 3, 1}
		for _, seq := range want {
			q.Add(Request{Seq: seq, Bytes: messageBytes, ForGet: forGet}, func(*msgstore.Msg, error) { got = append(got, seq) })
		}
		serve(q)
		if !slices.Equal(got, want) {
			t.Errorf("ForGet %v: the first round answers %v, want %v", forGet, got, want)
		}
	}
}

func TestLaterReadsDoNotStarveTheEndOfASweep(t *testing.T) {
	q := New(&evenBlock{}, 1, BytesMax)
	answered := false
	q.Add(Request{Seq: 1000, AnyOrder: true}, func(*msgstore.Msg, error) { answered = true })
	for seq := range uint64(2) {
		q.Add(Request{Seq: 1 + seq, AnyOrder: true}, ignore)
		serve(q)
	}
	if !answered {
		t.Error("a read that arrived during the sweep has overtaken the sweep's last read")
	}
}

func TestSweepLimitsOnlyTheReadsThatItJoins(t *testing.T) {
	for _, c := range []struct{ bytes, want int }{
		{bytes: turnBytes / 32, want: (joinedBytesMax/turnBytes + 1) * 32}, // the last turn passes the bound
		{bytes: 1 << 20, want: BytesMax >> 20},
	} {
		q := New(&evenBlock{}, Max, BytesMax)
		for seq := uint64(Max); seq > 0; seq-- {
			q.Add(Request{Seq: seq, Bytes: c.bytes, AnyOrder: true}, ignore)
		}
		serve(q)
		if ops, _ := q.Flush(nil); len(ops) != c.want {
			t.Errorf("%d reads of %d bytes are in flight, want %d", len(ops), c.bytes, c.want)
		}
	}
}

package fetch

import (
	"testing"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

const (
	messageBytes = 1000
	// scattered is a distance of sequences at which each message takes a call of the disk.
	scattered = 100
)

// evenBlock is an Env in which each stream has one block, with messages of messageBytes.
type evenBlock struct{ stage }

func (*evenBlock) Locate(_ ident.Group, seq uint64) (msgstore.Loc, error) {
	return msgstore.Loc{Block: 1, Offset: uint32(seq) * messageBytes, Size: messageBytes, Seq: seq}, nil
}

// load is a reader of every distance-th message.
type load struct {
	Request
	distance uint64
}

func (l load) addTo(t *testing.T, q *Queue, count int) {
	var last uint64
	for i := range uint64(count) {
		seq := 1 + i*l.distance
		l.Seq, l.Bytes = seq, messageBytes
		q.Add(l.Request, func(*msgstore.Msg, error) {
			if seq < last {
				t.Errorf("message %d comes after %d", seq, last)
			}
			last = seq
		})
	}
}

// The first reader takes all that it can. Then the others arrive, and the disk completes what it has in reverse order.
func TestReadersShareTheDisk(t *testing.T) {
	for _, c := range []struct {
		name            string
		most, mostBytes int
		loads           []load
		want            []int // reads in flight of each load
	}{
		{name: "scattered reads wait here", most: Max, mostBytes: BytesMax, loads: []load{{distance: scattered}}, want: []int{lineTurnsMax}},
		{name: "neighbours do not", most: Max, mostBytes: BytesMax, loads: []load{{distance: 1}}, want: []int{Max}},
		{name: "nor do gets", most: Max, mostBytes: BytesMax, loads: []load{{Request: Request{ForGet: true}, distance: scattered}}, want: []int{Max}},
		{name: "gaps count as memory", most: Max, mostBytes: 100 * messageBytes, loads: []load{{distance: 10}}, want: []int{10}},
		{name: "streams", most: Max, mostBytes: BytesMax, loads: []load{{distance: 1}, {distance: 1}}, want: []int{Max / 2, Max / 2}},
		{
			name: "more streams give an account no more", most: 40, mostBytes: BytesMax, want: []int{10, 10, 20},
			loads: []load{{distance: scattered}, {distance: scattered}, {Request: Request{Account: "B"}, distance: scattered}},
		},
		{
			name: "gets have places of their own", most: 8, mostBytes: BytesMax, want: []int{8, 8},
			loads: []load{{distance: 1}, {Request: Request{ForGet: true}, distance: 1}},
		},
		{
			name: "gets leave half of the memory", most: Max, mostBytes: 20 * messageBytes, want: []int{10, 10},
			loads: []load{{Request: Request{ForGet: true}, distance: 1}, {distance: 1}},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := New(&evenBlock{}, c.most, c.mostBytes)
			var ops []event.Op
			round := func() {
				for i := range ops {
					q.Done(&event.Completion{Ticket: ops[len(ops)-1-i].Ticket})
				}
				ops, _ = q.Flush(nil)
			}
			for i, l := range c.loads {
				l.Group = ident.Group(i)
				l.addTo(t, q, 2*Max)
				ops, _ = q.Flush(ops)
			}
			round()

			got := map[ident.Group]int{}
			for i := range ops {
				got[ops[i].Group]++
			}
			for i, want := range c.want {
				if got[ident.Group(i)] != want {
					t.Fatalf("reads in flight: %v, want %v", got, c.want)
				}
			}

			for len(ops) > 0 {
				round()
			}
			if accounts := len(q.gets.accounts) + len(q.others.accounts); q.Waiting() != 0 || q.Bytes() != 0 || accounts != 0 {
				t.Errorf("%d reads, %d bytes and %d accounts remain", q.Waiting(), q.Bytes(), accounts)
			}
		})
	}
}

func TestSlowReadDoesNotLeaveTheDiskIdle(t *testing.T) {
	q := New(&evenBlock{}, Max, BytesMax)
	load{distance: scattered}.addTo(t, q, Max)
	ops, _ := q.Flush(nil)
	for i := 1; i < len(ops); i++ {
		q.Done(&event.Completion{Ticket: ops[i].Ticket})
	}
	if next, _ := q.Flush(nil); len(next) != lineTurnsMax-1 {
		t.Errorf("%d reads start beside the slow one, want %d", len(next), lineTurnsMax-1)
	}
}

package fetch

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

// stage has one stream, and records its reads and callbacks.
type stage struct {
	queue     *Queue
	stored    map[uint64]bool
	replacing bool
	last      event.Ticket
	log       []string
}

var (
	errReplacing = errors.New("the replica is being replaced")
	errDevice    = errors.New("the device does not answer")
)

func (s *stage) say(format string, args ...any) { s.log = append(s.log, fmt.Sprintf(format, args...)) }

func (s *stage) Locate(_ ident.Group, seq uint64) (msgstore.Loc, error) {
	switch {
	case s.replacing:
		return msgstore.Loc{}, errReplacing
	case !s.stored[seq]:
		return msgstore.Loc{}, ErrGone
	}
	return msgstore.Loc{Offset: uint32(seq)}, nil
}

func (s *stage) Ticket() event.Ticket {
	s.last++
	return s.last
}

func (s *stage) Succeeded(ident.Group)                       { s.say("the disk is well") }
func (s *stage) Failed(_ ident.Group, seq uint64, err error) { s.say("message %d: %v", seq, err) }

// TestStories runs the files of testdata. Each command is a step, and prints the reads and callbacks that it causes. At most two reads are
// in flight. Commands:
//
//	store SEQ... | remove SEQ...
//	replace on|off              whether the replica is being replaced
//	read SEQ [MEGABYTES]
//	done TICKET [fails]         the end of an operation
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &stage{stored: map[uint64]bool{}}
		s.queue = New(s, 2, BytesMax)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.log = nil
			s.run(t, d)
			s.queue.AnswerMissing()
			ops, _ := s.queue.Flush(nil)
			for i := range ops {
				s.say("operation %d reads message %d", ops[i].Ticket, ops[i].Loc.Offset)
			}
			s.say("%d under way, %d wait", s.queue.InFlight(), s.queue.Waiting())
			return strings.Join(s.log, "\n") + "\n"
		})
	})
}

func (s *stage) run(t *testing.T, d *datadriven.TestData) {
	number := func(i int) uint64 {
		n, err := strconv.ParseUint(d.CmdArgs[i].Key, 10, 64)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		return n
	}
	switch d.Cmd {
	case "store", "remove":
		for i := range d.CmdArgs {
			s.stored[number(i)] = d.Cmd == "store"
		}
	case "replace":
		s.replacing = d.CmdArgs[0].Key == "on"
	case "read":
		seq, bytes := number(0), 1
		if len(d.CmdArgs) > 1 {
			bytes = int(number(1)) << 20
		}
		s.queue.Add(Request{Group: 7, Seq: seq, Bytes: bytes}, func(m *msgstore.Msg, err error) {
			switch {
			case err != nil:
				s.say("whoever reads %d: %v", seq, err)
			case m == nil:
				s.say("whoever reads %d: it is gone", seq)
			default:
				s.say("whoever reads %d: %s", seq, m.Payload)
			}
		})
	case "done":
		c := event.Completion{Ticket: event.Ticket(number(0)), Message: msgstore.Msg{Payload: []byte("here it is")}}
		if len(d.CmdArgs) > 1 {
			c.Err = errDevice
		}
		s.queue.Done(&c)
	default:
		d.Fatalf(t, "unknown command")
	}
}

// TestBacklogOfOneAccountDelaysNoOther fills the queue of one account. Another account is still admitted, and gets the next free place.
func TestBacklogOfOneAccountDelaysNoOther(t *testing.T) {
	const greedy, modest = "A", "B"
	q := New(&stage{stored: map[uint64]bool{1: true}}, 2, BytesMax)
	ignore := func(*msgstore.Msg, error) {}
	for range WaitingMax + 2 {
		q.Add(Request{Account: greedy, Group: 1, Seq: 1, Bytes: 1 << 20}, ignore)
	}
	ops, _ := q.Flush(nil)
	if q.Admits(greedy) || !q.Admits(modest) {
		t.Errorf("admitted: greedy %v, modest %v", q.Admits(greedy), q.Admits(modest))
	}
	q.Add(Request{Account: modest, Group: 2, Seq: 1, Bytes: 100}, ignore)
	q.Done(&event.Completion{Ticket: ops[0].Ticket})
	if ops, _ = q.Flush(nil); len(ops) != 1 || ops[0].Group != 2 {
		t.Errorf("next reads: %+v", ops)
	}
}

package journal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// stage records the journal's disk operations, its callbacks to groups, and its log lines.
type stage struct {
	journal *Journal
	step    step.Context
	log     []string
}

func (s *stage) say(format string, args ...any) {
	s.collectLogs()
	s.log = append(s.log, fmt.Sprintf(format, args...))
}

// collectLogs adds what the journal has logged to the story.
func (s *stage) collectLogs() {
	var out event.Outputs
	s.step.Flush(&out)
	for _, line := range out.Logs {
		s.log = append(s.log, "log: "+line.Text)
	}
}

func (s *stage) Failed(error) { s.say("groups are told that the log has failed") }
func (s *stage) Full()        { s.say("groups are told that the disk is full") }
func (s *stage) Short()       { s.say("groups are told that space is short") }
func (s *stage) number(d *datadriven.TestData) uint64 {
	n, _ := strconv.ParseUint(d.CmdArgs[0].Key, 10, 64)
	return n
}

// TestStories runs the files of testdata. Each command prints the disk operations and callbacks that it causes. Commands:
//
//	write GROUP [BYTES]         a group writes, and waits for it
//	end GROUP                   a group ends
//	flush [last]                the step ends; last: the server is stopping
//	done TICKET [full|broken|short]
//	after DURATION              time passes, and deadlines fire
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &stage{}
		s.journal = New(&s.step, s, 1e9)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.log = nil
			s.run(t, d)
			s.collectLogs()
			if len(s.log) == 0 {
				return "nothing\n"
			}
			return strings.Join(s.log, "\n") + "\n"
		})
	})
}

func (s *stage) run(t *testing.T, d *datadriven.TestData) {
	switch d.Cmd {
	case "write":
		group, bytes := s.number(d), 1
		if len(d.CmdArgs) > 1 {
			bytes, _ = strconv.Atoi(d.CmdArgs[1].Key)
		}
		s.journal.Persist(wal.Write{Group: ident.Group(group), Entries: []wal.Entry{{Data: make([]byte, bytes)}}}, func(ticket event.Ticket) {
			s.say("group %d: append %d is durable", group, ticket)
		})
	case "end":
		s.journal.Drop(ident.Group(s.number(d)))
	case "flush":
		var out event.Outputs
		s.journal.Flush(&out, d.HasArg("last"))
		for i := range out.Storage {
			op := &out.Storage[i]
			if op.Kind == event.Probe {
				s.say("ask for space, ticket %d", op.Ticket)
				continue
			}
			s.say("append %d: %d writes, again %v", op.Ticket, len(op.Writes), op.Resume)
		}
	case "done":
		c := event.Completion{Kind: event.Persist, Ticket: event.Ticket(s.number(d))}
		if len(d.CmdArgs) > 1 {
			switch d.CmdArgs[1].Key {
			case "full":
				c.Err = fmt.Errorf("append: %w", vfs.ErrNoSpace)
			case "broken":
				c.Err = errors.New("input/output error")
			case "short":
				c.Short = true
			}
		}
		s.journal.Persisted(&c)
	case "after":
		nanos, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		s.step.Mono += int64(nanos)
		for timer, ok := s.step.Timers.Pop(s.step.Mono); ok; timer, ok = s.step.Timers.Pop(s.step.Mono) {
			if timer.Kind == step.TimerAppendRetry {
				s.journal.Retry()
			} else {
				s.journal.ProbeIfShort()
			}
		}
	default:
		d.Fatalf(t, "unknown command")
	}
	if s.journal.Dropping(9) {
		s.say("group 9 is ending")
	}
}

package forward

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/node/jetstream/internal/api"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// stage is server 1 of a cluster, and records its frames and callbacks.
type stage struct {
	queries *Queries
	now     int64
	leaders map[ident.Group]ident.Server
	online  map[ident.Server]bool
	ended   map[ident.Group]bool
	log     []string
}

func (s *stage) say(format string, args ...any) { s.log = append(s.log, fmt.Sprintf(format, args...)) }

func (s *stage) Leader(group ident.Group) ident.Server { return s.leaders[group] }
func (s *stage) Deleted(group ident.Group) bool        { return s.ended[group] }
func (s *stage) Reachable(server ident.Server) bool    { return s.online[server] }
func (s *stage) Send(to ident.Server, f *peerwire.Frame) {
	s.say("server %d is asked %s, token %d", to, f.Topic, f.Token)
}
func (s *stage) Handle(q *api.Query, done func([]byte)) {
	s.say("this server is asked %s", q.Topic)
	done([]byte("own"))
}

// TestStories runs the files of testdata. Each command prints the frames sent and the callbacks made. Commands:
//
//	online N... | lost N            sessions with other servers
//	leader GROUP N                  0: none is known
//	end GROUP
//	ask WHAT leader|server N DURATION   the leader of group N, or server N
//	answer N TOKEN [TEXT]           without a text the server can not answer
//	tick DURATION
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &stage{leaders: map[ident.Group]ident.Server{}, online: map[ident.Server]bool{}, ended: map[ident.Group]bool{}}
		s.queries = newQueries(s, 1)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.log = nil
			s.run(t, d)
			if len(s.log) == 0 {
				return "nothing\n"
			}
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
	duration := func(i int) int64 {
		n, err := time.ParseDuration(d.CmdArgs[i].Key)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		return int64(n)
	}
	switch d.Cmd {
	case "online":
		for i := range d.CmdArgs {
			s.online[ident.Server(number(i))] = true
		}
	case "lost":
		s.online[ident.Server(number(0))] = false
		s.queries.ServerDown(ident.Server(number(0)))
	case "leader":
		if s.leaders[ident.Group(number(0))] = ident.Server(number(1)); number(1) != 0 {
			s.queries.LeaderKnown(ident.Group(number(0)))
		}
	case "end":
		s.ended[ident.Group(number(0))] = true
	case "ask":
		q := &api.Query{Topic: d.CmdArgs[0].Key, WaitNanos: duration(3)}
		if d.CmdArgs[1].Key == "leader" {
			q.Group = ident.Group(number(2))
		} else {
			q.Server = ident.Server(number(2))
		}
		s.queries.Start(s.now, q, func(answer []byte) {
			if answer == nil {
				s.say("%s: no answer", q.Topic)
				return
			}
			s.say("%s: %s", q.Topic, answer)
		})
	case "answer":
		var answer []byte
		if len(d.CmdArgs) > 2 {
			answer = []byte(d.CmdArgs[2].Key)
		}
		s.queries.HandleResponse(ident.Server(number(0)), number(1), answer)
	case "tick":
		s.now += duration(0)
		s.queries.Tick(s.now)
	default:
		d.Fatalf(t, "unknown command")
	}
}

func TestQueriesAreBoundedPerAccount(t *testing.T) {
	d, failed := newQueries(&stage{}, 1), 0
	ask := func(account string) { d.Start(0, &api.Query{Group: 7, Account: account}, func([]byte) { failed++ }) }
	for range QueriesMax + 1 {
		ask("GREEDY")
	}
	ask("OTHER")
	ask("")
	if failed != 1 || d.Waiting() != QueriesMax+2 {
		t.Errorf("%d queries failed, %d wait", failed, d.Waiting())
	}
	if d.Tick(1); len(d.counts) != 0 {
		t.Errorf("counts after the timeout: %v", d.counts)
	}
}

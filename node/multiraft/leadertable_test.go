package multiraft

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/node/event"
	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// stage is the server 1.
type stage struct {
	table leaderTable
	peers *peers.Table
	now   int64
	role  localRole // in group 7
}

func newStage() *stage {
	others := peers.New(peers.Config{Log: func(event.Level, string) {}, Buffer: func() []byte { return nil }})
	return &stage{table: newLeaderTable(1, others), peers: others}
}

// TestStories runs the files of testdata/leaders. Each command takes a nanosecond, and prints the leader of group 7, since when it leads, and
// whether that has changed. Commands:
//
//	says SERVER TERM        a server says that it leads the group
//	raft SERVER             the replica here follows a server; 0: none
//	serve TERM | resign     this server begins to lead the group, or ends
//	up SERVER | down SERVER
//	appears | ends          the group is known here, or ends
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/leaders", func(t *testing.T, path string) {
		s := newStage()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.now++
			s.run(t, d)
			news := ""
			s.table.eachChanged(func(group ident.Group) {
				if group == 7 {
					news = ", news"
				}
			})
			if leader := s.table.leader(7, s.role); leader != 0 {
				return fmt.Sprintf("server %d since %d%s\n", leader, s.table.since(7, s.role), news)
			}
			return "nobody" + news + "\n"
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
	case "says":
		if err := s.table.receive(ident.Server(number(0)), appendAnnouncement(appendAnnouncement(nil, 8, 1), 7, number(1)), s.now); err != nil {
			d.Fatalf(t, "%v", err)
		}
	case "raft":
		s.role.follows = ident.Server(number(0))
	case "serve":
		s.role.serves = true
		s.table.note(7, 1, number(0), s.now)
	case "resign":
		s.role.serves = false
		s.table.resigned(7)
	case "up":
		id := ident.Server(number(0))
		s.peers.Begin(id, &peerwire.Hello{ID: id}, s.now)
	case "down":
		s.peers.End(s.peers.Get(ident.Server(number(0))))
		s.table.serverDown(ident.Server(number(0)))
	case "appears":
		s.table.groupAppeared(7)
	case "ends":
		s.table.forget(7)
	default:
		d.Fatalf(t, "unknown command")
	}
}

func TestMalformedGroupListIsRejected(t *testing.T) {
	table := newStage().table
	whole := appendAnnouncement(nil, 1<<40, 1<<40)
	for n := 1; n < len(whole); n++ {
		if err := table.receive(2, whole[:n], 1); !errors.Is(err, peerwire.ErrMalformed) {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}

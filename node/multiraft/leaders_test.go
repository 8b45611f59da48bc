package multiraft

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/cockroachdb/datadriven"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// stage is the server 1.
type stage struct {
	table   *Leaders
	now     int64
	serves  map[ident.Group]bool
	elected map[ident.Group]ident.Server
	online  map[ident.Server]bool
}

func (s *stage) Serves(group ident.Group) bool          { return s.serves[group] }
func (s *stage) Elected(group ident.Group) ident.Server { return s.elected[group] }
func (s *stage) Reachable(server ident.Server) bool     { return s.online[server] }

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
		s := &stage{serves: map[ident.Group]bool{}, elected: map[ident.Group]ident.Server{}, online: map[ident.Server]bool{}}
		s.table = newLeaders(s, 1)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.now++
			s.run(t, d)
			news := ""
			s.table.EachNew(func(group ident.Group) {
				if group == 7 {
					news = ", news"
				}
			})
			if leader := s.table.Of(7); leader != 0 {
				return fmt.Sprintf("server %d since %d%s\n", leader, s.table.Since(7), news)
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
		if err := s.table.Learn(ident.Server(number(0)), appendLeaders(appendLeaders(nil, 8, 1), 7, number(1)), s.now); err != nil {
			d.Fatalf(t, "%v", err)
		}
	case "raft":
		s.elected[7] = ident.Server(number(0))
	case "serve":
		s.serves[7] = true
		s.table.Note(7, 1, number(0), s.now)
	case "resign":
		s.serves[7] = false
		s.table.Resigned(7)
	case "up":
		s.online[ident.Server(number(0))] = true
	case "down":
		s.online[ident.Server(number(0))] = false
		s.table.Lost(ident.Server(number(0)))
	case "appears":
		s.table.Appeared(7)
	case "ends":
		s.table.Forget(7)
	default:
		d.Fatalf(t, "unknown command")
	}
}

func TestMalformedGroupListIsRejected(t *testing.T) {
	table := newLeaders(&stage{}, 1)
	whole := appendLeaders(nil, 1<<40, 1<<40)
	for n := 1; n < len(whole); n++ {
		if err := table.Learn(2, whole[:n], 1); !errors.Is(err, peerwire.ErrMalformed) {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}

package snap

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/event"
	"weir/node/multiraft/internal/repair"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// TestStories runs the files of testdata. Each command prints what the servers 1 to 3 do because of it. All is about group 7, and part 0 of
// its data is the state without messages. Commands:
//
//	replica SERVER INDEX PART=BYTES...  the server has a replica, with entries up to the index
//	lead SERVER                         the server leads the group
//	follow SERVER LEADER                the replica takes another server for the leader
//	offer SERVER                        Raft offers a snapshot to the replica on the server
//	repair SERVER                       the server fetches its data again
//	stop SERVER                         the replica on the server stops for good
//	standing SERVER unconfirmed|confirmed|contradicted   what the other voters say about the state there
//	rot SERVER PART                     the part cannot be read there
//	index SERVER INDEX                  the replica has entries up to the index
//	unsaved|saved SERVER                whether a checkpoint has to be made first
//	unasked SERVER                      the leader sends unrequested pieces
//	unsavable SERVER                    the checkpoint can not be made
//	writing SERVER on|off               whether files of the group are being written there
//	fail SERVER pin|stage|part|install|restore corrupt|io|half|none|pinned TIMES
//	last SERVER                         a failure after the switch stops the replica there
//	disk SERVER on|off
//	busy SERVER                         clients publish
//	erase SERVER                        a message is overwritten in its block there
//	down|up SERVER
//	reconnect SERVER SERVER             their session is replaced at once, and the frames on it are lost
//	forget SERVER                       the replica on the server ends
//	tick DURATION
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newWorld()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.run(t, d)
			w.deliver()
			return w.show()
		})
	})
}

func word(d *datadriven.TestData, i int) string {
	if i < len(d.CmdArgs) {
		return d.CmdArgs[i].Key
	}
	return ""
}

func number(t *testing.T, d *datadriven.TestData, text string) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		d.Fatalf(t, "%v", err)
	}
	return n
}

func (w *fakeWorld) run(t *testing.T, d *datadriven.TestData) {
	const group = ident.Group(7)
	if d.Cmd == "tick" {
		nanos, err := time.ParseDuration(word(d, 0))
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		w.tick(int64(nanos))
		return
	}
	s := w.servers[number(t, d, word(d, 0))-1]
	r := s.replicas[group]
	switch d.Cmd {
	case "replica":
		r = &fakeReplica{fakeServer: s, index: number(t, d, word(d, 1)), parts: map[uint64]uint64{}, staged: map[uint64]uint64{}, rotten: map[uint64]bool{}}
		s.replicas[group] = r
		for _, arg := range d.CmdArgs[2:] {
			r.parts[number(t, d, arg.Key)] = number(t, d, arg.Vals[0])
		}
	case "lead":
		for _, other := range w.servers {
			if other.replicas[group] != nil {
				other.replicas[group].leader = s.id
			}
		}
	case "follow":
		r.leader = ident.Server(number(t, d, word(d, 1)))
	case "offer":
		leader := w.servers[r.leader-1]
		leader.transfers.Offer(group, s.id, uint64(s.id))
		s.transfers.Offered(group, leader.id, &pb.Message{})
	case "repair":
		s.transfers.Repair(group, r.leader)
	case "stop":
		r.broken = errorNamed("corrupt")
	case "standing":
		s.standing = map[string]repair.Standing{"confirmed": repair.Confirmed, "contradicted": repair.Contradicted}[word(d, 1)]
		s.transfers.Compared(group)
	case "rot":
		r.rotten[number(t, d, word(d, 1))] = true
	case "index":
		r.index = number(t, d, word(d, 1))
	case "unsaved", "saved":
		if r.unsaved = d.Cmd == "unsaved"; !r.unsaved {
			s.transfers.Saved(group)
		}
	case "unsavable":
		s.transfers.SaveFailed(group, errorNamed("io"))
	case "unasked":
		f := peerwire.Frame{Kind: peerwire.SnapPart, Group: group, Token: s.transfers.receivingOf(group).pin, Topic: textPart, Payload: make([]byte, 9)}
		s.in = append(s.in, fakeFrame{r.leader, f}, fakeFrame{r.leader, f})
	case "writing":
		r.wrote = word(d, 1) == "on"
	case "fail":
		for range number(t, d, word(d, 3)) {
			s.fails[word(d, 1)] = append(s.fails[word(d, 1)], errorNamed(word(d, 2)))
		}
	case "last":
		s.last = true
	case "disk":
		s.halted = word(d, 1) == "off"
	case "erase":
		s.transfers.Erased(group)
	case "busy":
		s.transfers.Busy()
	case "down", "up":
		s.down = d.Cmd == "down"
	case "backlogged":
		s.backlogged = true
	case "reconnect":
		other := w.servers[number(t, d, word(d, 1))-1]
		s.transfers.Lost(other.id)
		other.transfers.Lost(s.id)
		s.in, other.in = nil, nil
	case "forget":
		delete(s.replicas, group)
		s.staging = false
		s.transfers.Forget(group)
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}

// TestPiecesGoAtAPaceWhileClientsPublish has a receiver wait for more pieces than the pace allows, and lets time pass from one deadline to
// the next.
func TestPiecesGoAtAPaceWhileClientsPublish(t *testing.T) {
	const pieces, each = 1000, pieceBytes * int64(1e9) / busyBytesPerSecond
	w := newWorld()
	x := w.servers[0].transfers
	s := x.send(7, 2)
	for i := range pieces {
		s.asked = append(s.asked, read{to: 2, group: 7, offset: uint64(i) * pieceBytes, size: pieceBytes})
	}
	began := w.now
	x.busyUntil = began + 3600e9
	x.readRequested(s)
	for len(s.asked) > 0 {
		if x.Deadline() <= w.now {
			t.Fatal("pieces wait, and nobody is told when they may go")
		}
		w.setNow(x.Deadline())
		x.Wake()
		if most := paceSlackNanos + w.now - began; int64(len(w.servers[0].ops)-1)*each > most {
			t.Fatalf("%d pieces are read within %d ns", len(w.servers[0].ops), w.now-began)
		}
	}
	if took := w.now - began; took > pieces*each {
		t.Errorf("%d pieces take %d ns, at the pace they need %d", pieces, took, pieces*each)
	}
	for i, op := range w.servers[0].ops {
		if op.Snapshot.Offset != uint64(i)*pieceBytes {
			t.Fatalf("piece %d begins at %d", i, op.Snapshot.Offset)
		}
	}
}

func TestEveryRefusalHasAName(t *testing.T) {
	for _, r := range []Refusal{Damaged, Unusable} {
		if strings.TrimSpace(r.String()) == "" {
			t.Errorf("refusal %d has no name", r)
		}
	}
}

// TestAnswersToEarlierAttemptsAreIgnored has two manifests arrive before the disk has answered for the first, as after a change of the
// sender. Whatever that answer is, only the second leads to anything.
func TestAnswersToEarlierAttemptsAreIgnored(t *testing.T) {
	for _, first := range []event.Completion{{}, {Err: errorNamed("io")}, {Staged: event.Staged{Missing: []event.MissingPart{{Part: 5, Bytes: 9}}}}} {
		s := newWorld().servers[1]
		s.replicas[7] = &fakeReplica{fakeServer: s, leader: 1}
		s.transfers.Offered(7, 1, &pb.Message{})
		r := s.transfers.receivingOf(7)
		r.manifest.Index = 100
		s.transfers.stage(r)
		s.transfers.stage(r)
		first.Kind, first.Ticket = event.Stage, s.ops[0].Ticket
		if s.transfers.Done(&first); len(s.ops) != 2 || r.asked != 0 {
			t.Fatalf("the answer %+v led to %d operations and %d requests", first, len(s.ops)-2, r.asked)
		}
		s.transfers.Done(&event.Completion{Kind: event.Stage, Ticket: s.ops[1].Ticket})
		if len(s.ops) != 3 || s.ops[2].Kind != event.Install || !s.transfers.Installing(7) {
			t.Errorf("the disk was asked for %+v, want one installation", s.ops[2:])
		}
	}
}

package repair

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/replica"
	"weir/spec/ident"
)

// TestStories runs the files of testdata. Each command prints what the servers 1 to 3 do because of it, and the health of data that is not
// whole. Group 1 is the catalog, 16 and 17 are streams; states are compared every 8 and every 16 entries. Commands:
//
//	group GROUP SERVER...        the servers have replicas, each with three blocks; the first leads
//	lead GROUP SERVER
//	apply GROUP INDEX            all replicas apply the entries up to the index
//	spoil GROUP SERVER N         the state in memory there is wrong from now on, in its own way for each N
//	damage GROUP SERVER          an operation finds damaged files
//	unreadable|readable GROUP SERVER   a message cannot be read, or can
//	rot GROUP SERVER BLOCK       a block is silently damaged; 0 is the checkpoint
//	alone GROUP SERVER           the other replicas have left the group
//	suspect GROUP SERVER         another server says that the group is damaged there
//	scrub SERVER TIMES           the scrub advances
//	fetched GROUP SERVER         the leader's data has arrived
//	replaced GROUP SERVER        there is another replica in the place of the one that was stopped
//	down|up SERVER
//	tick DURATION
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		w := newWorld()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.run(t, d)
			w.deliver()
			return w.show()
		})
	})
}

func (w *fakeWorld) run(t *testing.T, d *datadriven.TestData) {
	if d.Cmd == "tick" {
		nanos, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		w.tick(int64(nanos))
		return
	}
	var args []uint64
	for _, arg := range d.CmdArgs {
		n, err := strconv.ParseUint(arg.Key, 10, 64)
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		args = append(args, n)
	}
	group := ident.Group(args[0])
	switch d.Cmd {
	case "group":
		w.group(group, args[1:])
		return
	case "lead":
		w.lead(group, ident.Server(args[1]))
		return
	case "apply":
		w.apply(group, args[1])
		return
	case "scrub":
		for range args[1] {
			w.servers[args[0]-1].repairer.Scrub()
			w.deliver()
		}
		return
	case "down", "up":
		w.servers[args[0]-1].down = d.Cmd == "down"
		return
	}
	w.happen(t, d, w.servers[args[1]-1], append(args, 0))
}

func (w *fakeWorld) happen(t *testing.T, d *datadriven.TestData, s *fakeServer, args []uint64) {
	group := ident.Group(args[0])
	r := s.replicas[group]
	switch d.Cmd {
	case "spoil":
		r.spoiled = args[2]
	case "damage":
		s.repairer.Failed(group, fmt.Errorf("checkpoint: %w", wal.ErrCorrupt))
	case "unreadable":
		s.repairer.ReadFailed(group, "Message 7", errDisk)
	case "readable":
		s.repairer.ReadSucceeded(group)
	case "rot":
		r.rotten[msgstore.BlockID(args[2])] = 1
	case "alone":
		r.members = []replica.Member{{ID: r.ID(), Server: ident.Server(r.ID())}}
	case "suspect":
		s.repairer.Suspect(group)
	case "fetched":
		s.fetched(group)
	case "replaced":
		r.stopped, r.spoiled = false, 0
		s.repairer.Watch(group)
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
}

// group gives servers replicas of a group that has no entries yet.
func (w *fakeWorld) group(group ident.Group, servers []uint64) {
	var members []replica.Member
	for _, id := range servers {
		members = append(members, replica.Member{ID: id, Server: ident.Server(id)})
	}
	for _, s := range w.servers {
		delete(s.replicas, group)
		s.repairer.Forget(group)
	}
	for _, id := range servers {
		s := w.servers[id-1]
		s.replicas[group] = &fakeReplica{
			id: s.id, leader: ident.Server(servers[0]), members: members, blocks: 3, rotten: map[msgstore.BlockID]int{},
		}
		s.repairer.Watch(group)
	}
}

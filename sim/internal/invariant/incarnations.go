package invariant

import (
	"encoding/json"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/wal"
	"weir/node/replica"
	"weir/node/replica/raftwire"
	"weir/spec/ident"
)

// reusedNumbers is the planted fault that lets an entry of a deleted stream be taken for one of its successor.
const reusedNumbers = "stale-incarnation"

// firstStream is the group of the first stream.
const firstStream = 16

// hidden reports whether the ordinary checks skip a group. With reusedNumbers they would trip over the reused group id
// before an entry reaches the wrong stream. The plan's own streams are never deleted, so they are always checked.
func (ch *Checker) hidden(group ident.Group) bool {
	return ch.plan.Plant == reusedNumbers && int(group) >= firstStream+len(ch.plan.Streams)
}

// incarnations checks that an entry never reaches the log of another stream with the same group id. Only a planted fault reuses group ids.
type incarnations struct {
	of      map[ledgerKey]int64   // creation time of each log's stream
	entries map[strayEntry]int64  // creation time of each entry's stream
	appends map[strayAppend]int64 // creation time of each append message's stream
}

// strayAppend identifies an append message independently of its recipient.
type strayAppend struct {
	group ident.Group
	sum   uint64
}

// strayEntry identifies an entry independently of the log that holds it.
type strayEntry struct {
	entryKey
	sum uint64
}

func newIncarnations() incarnations {
	return incarnations{map[ledgerKey]int64{}, map[strayEntry]int64{}, map[strayAppend]int64{}}
}

// checkHiddenWrite checks that a write to a hidden group contains no entries of another stream.
func (m *Monitor) checkHiddenWrite(write *wal.Write) {
	all, key := &m.checker.incarnations, ledgerKey{m.Index, m.Wipes, write.Group}
	if write.Meta != nil {
		var birth struct {
			Created int64 `json:"created"`
		}
		if json.Unmarshal(write.Meta, &birth) == nil {
			all.of[key] = birth.Created
		}
	}
	for i := range write.Entries {
		e := &write.Entries[i]
		if e.Type != 0 || len(e.Data) == 0 {
			continue // its content may be equal in both streams
		}
		stray := strayEntry{entryKey{write.Group, e.Index, e.Term}, sumOf(e)}
		if made, known := all.entries[stray]; !known {
			all.entries[stray] = all.of[key]
		} else if made != all.of[key] {
			m.checker.Violate("entry-astray", "group %d on node %d: entry %d of term %d was made for the stream created at %d, and gets into the log of that created at %d",
				write.Group, m.Index, e.Index, e.Term, made, all.of[key])
		}
	}
}

// recordHiddenAppend records which stream an append message of a hidden group belongs to.
func (m *Monitor) recordHiddenAppend(group ident.Group, data []byte) {
	if pb.MessageType(data[0]) == pb.MsgApp {
		m.checker.incarnations.appends[strayAppend{group, sumOfBytes(data)}] = m.checker.incarnations.of[ledgerKey{m.Index, m.Wipes, group}]
	}
}

// checkHiddenAppend checks that an append message of a hidden group is not offered to a replica of another stream that would
// accept it.
func (m *Monitor) checkHiddenAppend(group ident.Group, data []byte) {
	all := &m.checker.incarnations
	made, known := all.appends[strayAppend{group, sumOfBytes(data)}]
	of, here := all.of[ledgerKey{m.Index, m.Wipes, group}]
	if !m.checker.hidden(group) || !known || !here || made == of {
		return
	}
	msg, err := raftwire.ParseMessage(data)
	if err != nil || len(msg.GetEntries()) == 0 {
		return
	}
	m.Node.Engine().EachReplica(func(id ident.Group, r *replica.Replica) {
		if id == group && r.ID() == msg.GetTo() && msg.GetTerm() >= r.Term() && r.Broken() == nil {
			m.checker.Violate("entry-astray", "group %d: entries of the stream created at %d are offered to the replica on node %d, which is of that created at %d",
				group, made, m.Index, of)
		}
	})
}

// Receiving checks frames that are about to reach the server.
func (m *Monitor) Receiving(frames []byte) {
	m.checkFramesVersion(frames)
	if m.checker.plan.Plant == reusedNumbers {
		m.messages(frames, m.checkHiddenAppend)
	}
}

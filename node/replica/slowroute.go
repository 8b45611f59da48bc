package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/node/replica/internal/raftlog"
	"weir/spec/ident"
)

// probeBytes is the size of entries above which a probe goes without them.
const probeBytes = 4 << 10

// assumedClogs is how often a route may clog and clear without a real heartbeat before a follower stops assuming them. A server can be
// alive and no longer lead.
const assumedClogs = 5

// assumedBeats counts the clogs of a route since the last real heartbeat.
type assumedBeats struct {
	clogs  int
	newest int64 // when it began
}

// trimmedProbe is the latest probe that went to a member without its entries.
type trimmedProbe struct {
	index    uint64
	accepted bool // the entries have been sent since
}

// TrimProbe takes large entries out of an append that looks for the index at which the logs meet, and reports whether m is such a probe.
// Raft repeats a probe with every heartbeat until it is answered, and sends the entries once it is. TrimProbe must see every append.
//
// A follower with a full disk accepts an empty probe, and then drops the whole window of entries that follows. So if the same index is
// probed again, the entries stay, unless the route is crowded.
func (r *Replica) TrimProbe(m *pb.Message, crowded bool) bool {
	if m.GetType() != pb.MsgApp || raftlog.Size(m.Entries...) <= probeBytes {
		return false
	}

	to, index := m.GetTo(), m.GetIndex()
	last, known := r.trimmed[to]
	repeated := known && last.index == index
	if p, ok := r.Progress(to); !ok || p.State != Probing {
		if repeated {
			r.trimmed[to] = trimmedProbe{index: index, accepted: true}
		}
		return false
	}

	if !repeated {
		if r.trimmed == nil {
			r.trimmed = map[uint64]trimmedProbe{}
		}
		r.trimmed[to] = trimmedProbe{index: index}
	}
	if dropsEntries := repeated && last.accepted; !dropsEntries || crowded {
		m.Entries = nil
	}
	return true
}

// AssumeHeartbeat stands in for a heartbeat, or the response to one, that is stuck on the route from a server which is evidently alive.
// It only postpones an election or a step-down: it commits nothing, and confirms neither a read nor a lease.
// since is when the route became clogged.
func (r *Replica) AssumeHeartbeat(server ident.Server, since int64, sink Sink) {
	if r.broken != nil || r.quiesced || r.members.sole {
		return
	}

	kind := pb.MsgHeartbeat
	if r.leader {
		kind = pb.MsgHeartbeatResp
	}
	for _, member := range r.members.list {
		awaited := r.leader || member.ID == r.leaderID
		if member.Server != server || !awaited {
			continue
		}

		if since != r.assumed.newest {
			r.assumed = assumedBeats{clogs: r.assumed.clogs + 1, newest: since}
		}
		if !r.leader && r.assumed.clogs > assumedClogs {
			return
		}

		m := &pb.Message{Type: kind.Enum(), From: new(member.ID), To: new(r.config.ID), Term: new(r.term)}
		if !r.Rescue.drops(server, m) && r.node.Step(m) == nil {
			r.Advance(sink)
		}
		return
	}
}

package collector

import (
	"cmp"

	"weir/model/meta"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/ident"
)

// Committed notes how long an entry took that this server proposed as a leader.
func (v *Collector) Committed(nanos int64) { v.commits.Add(nanos) }

// raftGroups describes the Raft groups of an account, or the catalog's, which belongs to the system account. A server on its own
// has none.
func (v *survey) raftGroups(account string) (shown []monitor.RaftGroup) {
	self := v.env.Self()
	if self.Cluster == "" || v.env.JetStream() == nil {
		return nil
	}
	add := func(id ident.Group, entry *meta.Stream) {
		g := v.env.Group(id)
		if g == nil || g.Replica == nil && g.Damaged == nil {
			return // it is on other servers
		}
		made := monitor.RaftGroup{Account: account, Name: groupName(uint64(id), entry), ID: self.ID.Short(), State: monitor.RaftClosed}
		if g.Damaged != nil {
			made.Failure = g.Damaged.Error()
		}
		if g.Replica != nil {
			v.describeGroup(id, g.Replica, &made)
		}
		shown = append(shown, made)
	}
	if account == self.Server.SystemAccount {
		add(meta.Group, nil)
		return shown
	}
	v.eachStream(account, func(entry *meta.Stream) { add(entry.Group, entry) })
	return shown
}

// describeGroup adds what the replica of this server knows of its group.
func (v *Collector) describeGroup(id ident.Group, r *replica.Replica, shown *monitor.RaftGroup) {
	leader, since := v.env.Leader(id)
	if leader != 0 {
		shown.Leader, shown.LeaderSince = leader.Short(), since
	}
	switch {
	case r.Broken() != nil:
		shown.Failure = r.Broken().Error()
	case r.IsLeader():
		shown.State = monitor.RaftLeader
	case cmp.Or(leader, ident.Server(r.Leader())) == 0:
		shown.State = monitor.RaftCandidate
	default:
		shown.State = monitor.RaftFollower
	}
	shown.Committed, shown.Applied, shown.Last = r.Commit(), r.Machine().Applied(), r.LastIndex()
	shown.Term, shown.Unsaved = r.Term(), uint64(r.Checkpoints.UnsavedBytes())
	for _, m := range r.Members() {
		if !m.Learner {
			shown.Voters++
		}
		server := m.Server
		if server == v.env.Self().ID {
			shown.Learning = m.Joining()
			continue
		}
		peer := monitor.RaftPeer{ID: server.Short(), Name: v.serverName(server)}
		if p, ok := r.Progress(m.ID); ok {
			peer.Replicated = p.Match
		}
		if contact := v.env.Contact(server); contact.Heard {
			peer.SeenNanos = max(v.step.Mono-contact.HeardNanos, 1)
		}
		shown.Peers = append(shown.Peers, peer)
	}
}

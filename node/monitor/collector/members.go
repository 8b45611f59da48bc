package collector

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// Members describes the members of a group to clients, on a server without a cluster too.
func (v *Collector) Members(id ident.Group) *jsapi.ClusterInfo {
	if self := v.env.Self(); self.Cluster == "" {
		return &jsapi.ClusterInfo{Leader: self.Server.Name}
	}
	return v.clusterInfo(id)
}

// membersOf returns a group's members, from the local replica if there is one and otherwise from the catalog.
func (v *Collector) membersOf(id ident.Group) []replica.Member {
	if g := v.env.Group(id); g != nil && g.Replica != nil {
		return g.Replica.Members()
	}
	var members []replica.Member
	if entry := v.env.Catalog().ByGroup(id); entry != nil {
		for _, r := range entry.Replicas {
			members = append(members, replica.Member{ID: r.ID, Server: r.Server})
		}
	}
	return members
}

// clusterInfo describes the members of a group to clients: its leader and the other replicas.
func (v *Collector) clusterInfo(id ident.Group) *jsapi.ClusterInfo {
	leader, since := v.env.Leader(id)
	info := &jsapi.ClusterInfo{Name: v.env.Self().Cluster, Leader: v.serverName(leader)}
	entry := v.env.Catalog().ByGroup(id)
	members := v.membersOf(id)
	if entry != nil && len(members) == 1 && entry.IsConverged() && leader != 0 {
		return info // as the reference server shows a stream with one replica
	}
	if since != 0 {
		info.LeaderSince = new(jsapi.Time(since))
	}
	info.RaftGroup, info.SystemAcc, info.TrafficAcc = groupName(uint64(id), entry), true, v.env.Self().Server.SystemAccount
	for i := range members {
		if members[i].Server != leader {
			info.Replicas = append(info.Replicas, v.member(uint64(id), entry, &members[i], leader))
		}
	}
	if entry != nil {
		for _, r := range entry.Replicas {
			if !replica.HasMember(members, r.ID) {
				info.Replicas = append(info.Replicas, v.pendingMember(r.Server))
			}
		}
	}
	if entry != nil && !entry.IsConverged() {
		info.Desired = v.desired(entry, members)
	}
	slices.SortFunc(info.Replicas, byName)
	return info
}

func byName(a, b *jsapi.PeerInfo) int { return cmp.Compare(a.Name, b.Name) }

// member describes a follower. Its progress is known only to the leader and to itself.
func (v *Collector) member(id uint64, entry *meta.Stream, m *replica.Member, leader ident.Server) *jsapi.PeerInfo {
	server := m.Server
	info := &jsapi.PeerInfo{Name: v.serverName(server), Peer: server.Short(), Pending: m.Joining()}
	if entry != nil {
		if _, stays := entry.Member(m.Server); !stays {
			info.Pending = true
		}
	}
	g := v.env.Group(ident.Group(id))
	switch {
	case server == v.env.Self().ID:
		if g != nil && g.Replica != nil && leader != 0 {
			info.Lag = g.Replica.Lag()
			info.Current = !m.Joining() && g.Behind == ""
		}
		return info
	default:
		contact := v.env.Contact(server)
		info.Offline = !contact.Online
		if contact.Heard {
			info.Active = time.Duration(max(v.step.Mono-contact.HeardNanos, 1)) // 0 would mean never
		}
	}
	if g == nil || g.Replica == nil {
		return info
	}
	if p, ok := g.Replica.Progress(m.ID); ok {
		commit := g.Replica.Commit()
		info.Lag = commit - min(p.Match, commit)
		// To call a member current before it has its vote would invite operators to stop a server that the majority needs.
		info.Current = !m.Joining() && !info.Offline && p.State == replica.Replicating && info.Lag <= multiraft.LagMax
	}
	return info
}

// pendingMember describes a server that is placed in the group but is not a member yet.
func (v *Collector) pendingMember(server ident.Server) *jsapi.PeerInfo {
	return &jsapi.PeerInfo{Name: v.serverName(server), Peer: server.Short(), Pending: true, Offline: !v.env.Contact(server).Online}
}

// behind explains why the local replica is not current, or returns "".
func (v *Collector) behind(g *Group) (string, monitor.ProblemKind) {
	switch {
	case g.Replica == nil:
		return "no replica is running", monitor.ProblemCatchingUp
	case g.Replica.Broken() != nil:
		return g.Replica.Broken().Error(), monitor.ProblemDamaged
	case g.Lost != "":
		return g.Lost, monitor.ProblemLost
	case g.Replica.IsLeader() && g.Replica.Serving():
		return "", ""
	case v.leaderOf(g) == 0 || g.Replica.Leader() == 0:
		// An old leadership announcement may be outdated; trust the replica, which hears no leader.
		return v.leaderless(g), monitor.ProblemNoLeader
	}
	if g.LacksRoom {
		return g.Behind, monitor.ProblemDiskFull
	}
	return g.Behind, monitor.ProblemCatchingUp
}

// serverName is the name of a server by the catalog; its short id when the catalog does not know it, "" for none.
func (v *Collector) serverName(server ident.Server) string {
	if server == 0 {
		return ""
	}
	if s := v.env.Catalog().Server(server); s != nil {
		return s.Name
	}
	if self := v.env.Self(); server == self.ID {
		return self.Server.Name
	}
	return server.Short()
}

// groupNameMix spreads the numbers of groups over the letters of their names.
const groupNameMix = 0x9e3779b97f4a7c15

// groupName returns the Raft group name shown to clients. It uses the initial number of replicas, so that it never changes.
func groupName(id uint64, entry *meta.Stream) string {
	if entry == nil {
		return "_meta_"
	}
	storage := "F"
	if entry.Config.Storage == jsapi.MemoryStorage {
		storage = "M"
	}
	return fmt.Sprintf("S-R%d%s-%s", max(len(entry.InitialReplicas), 1), storage, ident.Server(id*groupNameMix).Short())
}

// cluster describes the cluster to monitoring.
func (v *Collector) cluster(c *Cluster) *monitor.Cluster {
	shown := c.Known
	if v.env.JetStream() == nil {
		return &shown
	}
	shown.Meta = &monitor.MetaGroup{}
	m, self := shown.Meta, v.env.Self()
	leader, _ := v.env.Leader(meta.Group)
	if leader != 0 {
		m.Leader, m.Peer = v.serverName(leader), leader.Short()
	}
	m.Leading, m.Removed = leader == self.ID, c.Removed
	m.Split, m.Awaited = c.Split, c.Awaited
	g := v.env.Group(meta.Group)
	if g.Replica == nil {
		m.Behind = "no replica is running"
		return &shown
	}
	m.SavedNanos, m.SaveNanos = g.LastSave.Wall, g.LastSave.Nanos
	for _, member := range g.Replica.Members() {
		if !member.Learner {
			m.Size++
		}
		if member.Server != self.ID {
			info := v.member(uint64(meta.Group), nil, &member, leader)
			info.Current = info.Current || member.Server == leader && !info.Offline
			m.Replicas = append(m.Replicas, info)
		}
	}
	slices.SortFunc(m.Replicas, byName)
	m.Quorum = m.Size/2 + 1
	m.Pending = g.Replica.Lag()
	m.Unsaved = g.unsaved()
	m.DiskFull = g.lacksSpace()
	m.Behind, m.BehindKind = v.behind(g)
	if damage := cmp.Or(g.ReadFailed, c.Undecided); m.Behind == "" && damage != nil {
		m.Behind = damage.Error()
		m.BehindKind = monitor.ProblemDamaged
	}
	if m.Behind == "" && m.Unsaved == "" && v.bootstrapping() {
		m.Behind = UnfinishedBootstrap
		m.BehindKind = monitor.ProblemCatchingUp
	}
	m.UnsavedBytes = uint64(g.Replica.Checkpoints.UnsavedBytes())
	return &shown
}

// id is the number of the group.
func (g *Group) id() uint64 {
	if g.Entry == nil {
		return uint64(meta.Group)
	}
	return uint64(g.Entry.Group)
}

// leaderOf returns the server that leads the group, 0 when none is known.
func (v *Collector) leaderOf(g *Group) ident.Server {
	leader, _ := v.env.Leader(ident.Group(g.id()))
	return leader
}

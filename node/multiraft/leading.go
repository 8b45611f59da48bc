package multiraft

import (
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Leads reports whether this server serves the group as leader. After a start, a clustered server serves no stream until its catalog has
// caught up: the stream may have been deleted and recreated meanwhile.
func (g *Group) Leads() bool {
	return g.Replica != nil && g.Replica.Serving() && (g.opened == nil || *g.opened)
}

// leadersWorld adapts Groups to leaders.leaderEnv.
type leadersWorld struct{ gs *Groups }

var _ leaderEnv = leadersWorld{}

// Serves implements leaders.leaderEnv.
func (w leadersWorld) Serves(id ident.Group) bool {
	g := w.gs.byID[id]
	return g != nil && g.Leads()
}

// Elected implements leaders.leaderEnv.
func (w leadersWorld) Elected(id ident.Group) ident.Server {
	if g := w.gs.byID[id]; g != nil && g.Replica != nil {
		if m, ok := g.Replica.Member(g.Replica.Leader()); ok {
			return m.Server
		}
	}
	return 0
}

// Reachable implements leaders.leaderEnv.
func (w leadersWorld) Reachable(server ident.Server) bool { return w.gs.peers.Get(server) != nil }

// Leader returns the server that leads a group, or 0 if no reachable leader is known. It returns this server only while it serves the
// group.
func (gs *Groups) Leader(id ident.Group) ident.Server {
	if gs.byID[id] == nil {
		return 0
	}
	return gs.leaders.Of(id)
}

// AnnouncedLeader is Leader for a server without a catalog. known reports whether any leader of the group has ever been announced.
func (gs *Groups) AnnouncedLeader(id ident.Group) (leader ident.Server, known bool) {
	return gs.leaders.Of(id), gs.leaders.Knows(id)
}

// announceLed tells a server which groups this one leads.
func (t *ticker) announceLed(to ident.Server) {
	t.groups.body = t.groups.body[:0]
	for _, g := range t.groups.order {
		if g.Leads() {
			t.groups.body = appendLeaders(t.groups.body, g.ID, g.Replica.Term())
		}
	}
	if len(t.groups.body) > 0 {
		t.groups.peers.Send(to, &peerwire.Frame{Kind: peerwire.Lead, Payload: t.groups.body})
	}
}

// announce tells all servers that this one begins to lead a group.
func (t *ticker) announce(g *Group) {
	t.groups.body = appendLeaders(t.groups.body[:0], g.ID, g.Replica.Term())
	for _, p := range t.groups.peers.All() {
		t.groups.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Lead, Payload: t.groups.body})
	}
}

// askLeader contacts the last announced leader if the replica has not heard from one: at the announcement, and then once per election
// timeout. A restarted replica thus learns which entries it is believed to have before it campaigns.
func (t *ticker) askLeader(g *Group) {
	if g == nil || g.Replica == nil || t.groups.placement.Removed() {
		return
	}
	if last := t.groups.leaders.Last(g.ID); last != 0 && last != t.groups.config.Server {
		g.Replica.AskLeader(last, t.groups)
	}
}

// hasQuorum reports whether a majority of the voters of the group can be reached.
func (t *ticker) hasQuorum(g *Group) bool {
	voters, there := 0, 0
	for _, m := range g.Replica.Members() {
		if m.Learner {
			continue
		}
		voters++
		p := t.groups.peers.Get(m.Server)
		if m.Server == t.groups.config.Server || p != nil && !p.Silent {
			there++
		}
	}
	return there > voters/2
}

package collector

import (
	"weir/model/meta"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/ident"
)

// tolerantReplicas is the least number of replicas that keeps a majority without one of them.
const tolerantReplicas = 3

// needed returns the groups that would have no majority without this server, the catalog first.
func (v *survey) needed(accounts []Account) (shown []monitor.Needed) {
	if n, ok := v.neededBy(meta.Group); ok && v.env.Self().Cluster != "" {
		n.Unreplicated = len(v.env.Catalog().Servers()) < tolerantReplicas
		shown = append(shown, n)
	}
	for i := range accounts {
		v.eachStream(accounts[i].Name, func(entry *meta.Stream) {
			if n, ok := v.neededBy(entry.Group); ok {
				n.Account = entry.Account
				n.Stream = entry.Name
				n.Unreplicated = entry.Config.Replicas < tolerantReplicas
				shown = append(shown, n)
			}
		})
	}
	return shown
}

// neededBy reports whether this server votes in a group whose other voters are no majority, or cannot all be counted on.
func (v *survey) neededBy(id ident.Group) (n monitor.Needed, needed bool) {
	g := v.env.Group(id)
	if g == nil || g.Replica == nil || g.Replica.Broken() != nil || !g.Replica.Votes() {
		return n, false
	}
	remains := func(m replica.Member) bool { return m.ID != g.Replica.ID() && v.env.Dependable(m.Server, id) }
	for _, m := range g.Replica.Members() {
		if m.Learner {
			continue
		}
		n.Voters++
		if m.ID != g.Replica.ID() && !remains(m) {
			n.Missing = append(n.Missing, v.serverName(m.Server))
		}
	}
	return n, !replica.Quorum(g.Replica.Members(), remains)
}

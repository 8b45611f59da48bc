package testcluster

import (
	"slices"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/ident"
)

// catalog is the Raft group of the catalog.
const catalog = meta.Group

// watch updates the record of the groups that the server leads.
func (s *server) watch() {
	if s.node == nil || !s.stepped {
		return
	}
	s.stepped = false
	e, groups, changed := s.node.Engine(), 0, false
	e.EachReplica(func(group ident.Group, _ *replica.Replica) {
		led, known := s.leads[group]
		changed = changed || !known || led != e.Serves(group)
		groups++
	})
	if !changed && groups == len(s.leads) {
		return
	}
	before := s.leads[catalog]
	clear(s.leads)
	e.EachReplica(func(group ident.Group, _ *replica.Replica) { s.leads[group] = e.Serves(group) })
	if s.leads[catalog] && !before {
		s.c.note("%s leads the catalog of streams", name(s.index))
	}
	known := s.led
	s.led = nil
	var streams []monitor.Stream
	for _, account := range s.c.rules.Load().accounts {
		streams = append(streams, e.View().Streams(account)...)
	}
	for i := range streams {
		if !streams[i].Led {
			continue
		}
		stream := streams[i].Info.Config.Name
		s.led = append(s.led, stream)
		if !slices.Contains(known, stream) {
			s.c.note("%s leads the stream %s", name(s.index), stream)
		}
	}
}

// unserved says what is not served yet, "" when everything is. No fault is in force.
func (c *Cluster) unserved() string {
	served := map[ident.Group]bool{}
	for _, s := range c.servers {
		if s.shutdown != nil {
			return name(s.index) + " is still shutting down"
		}
		if s.node.Storage() == nil {
			served[catalog] = true // a site without JetStream has nothing to wait for
			continue
		}
		e := s.node.Engine()
		if trouble := e.Snapshot((*clock)(s).Now(), monitor.Want{}).JetStream.Failure; trouble != "" {
			return name(s.index) + " is not well: " + trouble
		}
		if !e.Ready() {
			return name(s.index) + " is not ready"
		}
		if _, member := s.leads[catalog]; !member {
			return name(s.index) + " has no catalog of streams"
		}
		if e.View().Majority().Bootstrapping {
			return "the cluster has not finished its bootstrap"
		}
		for group, leads := range s.leads { // order-free: a union
			served[group] = served[group] || leads
		}
	}
	if !served[catalog] {
		return "the catalog of streams has no leader"
	}
	for _, leads := range served { // order-free: any will do
		if !leads {
			return "a stream has no leader"
		}
	}
	return ""
}

// Leader implements weirtest.Cluster.Leader.
func (c *Cluster) Leader(stream string) int {
	c.t.Helper()
	leader := -1
	c.until(func() string {
		highest := uint64(0)
		for _, s := range c.servers {
			if term := s.leadingTerm(stream); term > highest {
				leader, highest = s.index, term
			}
		}
		if highest == 0 {
			return "the stream " + stream + " has no leader"
		}
		return ""
	})
	return leader
}

// leadingTerm returns the term in which the server leads a stream, or 0 if it does not or is paused.
func (s *server) leadingTerm(name string) (term uint64) {
	if s.node == nil || s.paused || !slices.Contains(s.led, name) {
		return 0
	}
	s.node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
		if m, ok := r.Machine().(*stream.Machine); ok && m.Config().Name == name {
			term = r.Term()
		}
	})
	return term
}

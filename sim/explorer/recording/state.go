package recording

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/model/stream"
	"weir/node/engine"
	"weir/node/replica"
	"weir/sim/watch"
	"weir/spec/ident"
)

// The roles of a replica.
const (
	follower = iota
	leader
	candidate // it knows no leader
)

// replicaKey names a replica by its lane and the index of its group.
type replicaKey struct{ lane, group int }

// known is the last recorded state of a replica.
type known struct {
	term, commit, applied uint64
	role                  int

	base, synced uint64
	terms        []uint64
}

// catalog is the group of the catalog of streams.
const catalog = 1

// group returns the index of a Raft group.
func (s *site) group(id ident.Group) int {
	if i, known := s.groupOf[id]; known {
		return i
	}
	name := fmt.Sprintf("group %d", id)
	if id == catalog {
		name = "catalog"
	}
	s.groupOf[id] = len(s.groups)
	s.groups = append(s.groups, Group{ID: id, Name: name, site: s.index})
	return len(s.groups) - 1
}

// nameGroups names each group after its stream. Streams of one site and name are numbered in the order of their creation.
func (r *Recorder) nameGroups() {
	type name struct {
		site   int
		stream string
	}
	namesakes := map[name][]ident.Group{}
	for _, g := range r.groups {
		namesakes[name{g.site, g.Stream}] = append(namesakes[name{g.site, g.Stream}], g.ID)
	}
	for i, g := range r.groups {
		switch ids := namesakes[name{g.site, g.Stream}]; {
		case g.Stream == "":
		case len(ids) == 1:
			r.groups[i].Name = g.Stream
		default:
			slices.Sort(ids)
			r.groups[i].Name = fmt.Sprintf("%s (%d of %d)", g.Stream, slices.Index(ids, g.ID)+1, len(ids))
		}
		r.groups[i].Name = r.sites[g.site].located(r.groups[i].Name)
	}
}

// Stepped implements watch.Watcher.
func (s *site) Stepped(node int, e *engine.Engine) {
	if s.full {
		return
	}
	s.steps = append(s.steps, mark{s.event(), s.lane(node)})
	e.EachReplica(func(group ident.Group, rep *replica.Replica) {
		key := replicaKey{s.lane(node), s.group(group)}
		k := s.replicas[key]
		if k == nil {
			k = &known{role: None}
			s.replicas[key] = k
		}
		s.state(k, key, rep)
		s.log(k, key, s.world.Invariants.Log(node, group))
	})
}

// state records a replica unless nothing has changed.
func (r *Recorder) state(k *known, key replicaKey, rep *replica.Replica) {
	role := follower
	switch {
	case rep.IsLeader():
		role = leader
	case rep.Leader() == 0:
		role = candidate
	}
	applied := rep.Machine().Applied()
	if k.term == rep.Term() && k.commit == rep.Commit() && k.applied == applied && k.role == role {
		return
	}
	k.term, k.commit, k.applied, k.role = rep.Term(), rep.Commit(), applied, role
	group := key.group
	s := &r.states
	s.Event, s.Lane, s.Group = append(s.Event, r.event()), append(s.Lane, key.lane), append(s.Group, group)
	s.Term, s.Role = append(s.Term, k.term), append(s.Role, role)
	s.Commit, s.Applied = append(s.Commit, k.commit), append(s.Applied, applied)
	s.Digest = append(s.Digest, r.texts.addf("%08x", uint32(rep.Machine().Digest()>>32)))
	first, last, count, consumers := uint64(0), uint64(0), uint64(0), ""
	if m, ok := rep.Machine().(*stream.Machine); ok {
		r.groups[group].Stream = cmp.Or(m.Name(), r.groups[group].Stream)
		state := m.State()
		first, last, count = state.FirstSeq, state.LastSeq, state.Msgs
		consumers = consumersText(m)
	}
	s.First, s.Last, s.Count = append(s.First, first), append(s.Last, last), append(s.Count, count)
	s.Consumers = append(s.Consumers, r.texts.addVerbatim(consumers))
}

// consumersText has a line for each consumer: its name, the last sequence that it delivered, the one up to which all are acknowledged, how
// many wait for an acknowledgement, and how many for their delivery.
func consumersText(m *stream.Machine) string {
	var b strings.Builder
	for _, c := range m.Consumers() {
		fmt.Fprintf(&b, "%s\t%d\t%d\t%d\t%d\n", c.Name(), c.Delivered().Stream, c.AckFloor().Stream, c.NumAckPending(), c.NumPending())
	}
	return b.String()
}

// log records what has changed at the end of a replica's log.
func (r *Recorder) log(k *known, key replicaKey, log watch.Log) {
	end := log.End()
	synced := min(max(k.synced, log.Base), end)
	for synced > log.Base && !log.Entry(synced).Synced {
		synced--
	}
	for synced < end && log.Entry(synced+1).Synced {
		synced++
	}
	from := k.unchanged(&log) + 1
	if log.Base == k.base && synced == k.synced && from > end && end == k.base+uint64(len(k.terms)) {
		return
	}
	terms, texts := make([]uint64, 0, end+1-from), make([]int, 0, end+1-from)
	for index := from; index <= end; index++ {
		e := log.Entry(index)
		terms, texts = append(terms, e.Term), append(texts, r.texts.add(entryText(e.Data, e.Change)))
	}
	kept := []uint64(nil)
	if from > log.Base+1 {
		kept = k.terms[log.Base-k.base : from-1-k.base]
	}
	k.terms = append(append(make([]uint64, 0, log.N), kept...), terms...)
	k.base, k.synced = log.Base, synced
	l := &r.logs
	l.Event, l.Lane, l.Group = append(l.Event, r.event()), append(l.Lane, key.lane), append(l.Group, key.group)
	l.Base, l.From, l.Synced = append(l.Base, log.Base), append(l.From, from), append(l.Synced, synced)
	l.Terms, l.Texts = append(l.Terms, terms), append(l.Texts, texts)
}

// unchanged is the highest index up to which a log has the terms that were recorded, or its base.
func (k *known) unchanged(log *watch.Log) uint64 {
	if log.Base < k.base {
		return log.Base
	}
	index := min(log.End(), k.base+uint64(len(k.terms)))
	// A log changes at its end: where the last terms agree, all before them do.
	for index > log.Base && log.Entry(index).Term != k.terms[index-k.base-1] {
		index--
	}
	return max(index, log.Base)
}

// Leaders returns the servers that took over the stream with a name, one after another, counted from 1.
func (r *Recording) Leaders(stream string) []int {
	var servers []int
	led := make([]uint64, r.Servers) // the last term that each has led
	s := &r.States
	for i, lane := range s.Lane {
		if s.Role[i] == leader && r.Groups[s.Group[i]].Stream == stream && led[lane] != s.Term[i] {
			led[lane] = s.Term[i]
			servers = append(servers, lane+1)
		}
	}
	return slices.Compact(servers)
}

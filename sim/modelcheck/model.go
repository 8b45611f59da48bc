package modelcheck

// links is the number of one-way links between servers.
const links = servers * (servers - 1)

// cluster is one state of the search.
type cluster struct {
	servers [servers]uint32 // positions in automaton.locals
	links   [links]uint32   // positions in model.queues; 0 is empty
	held    uint16          // the lanes that a Delay holds back
	applied uint8           // the highest index that a server has ever applied
	counted uint8           // the voters of the leader that has committed last; 0 in a scope without Change
	left    budget
}

// hash covers all of the state but the budget.
func (c *cluster) hash() uint64 {
	h := mix(0, uint64(c.held)<<16|uint64(c.counted)<<8|uint64(c.applied))
	for i, s := range c.servers {
		h = mix(mix(h, uint64(s)), uint64(c.links[2*i])<<32|uint64(c.links[2*i+1]))
	}
	return h
}

// step is a transition of the cluster.
type step struct {
	kind Event
	// lane is where it happens: a server and its disk if it is below servers, otherwise link lane-servers.
	lane   uint8
	change uint8 // position in changes
}

// queue is a non-empty list of packets. Equal lists have equal numbers.
type queue struct{ head, rest uint32 }

// model defines the steps of a cluster.
type model struct {
	*automaton
	queues    []queue
	pushed    map[[2]uint32]uint32 // queue and packet -> the queue with the packet at its end
	violation string               // the first broken rule
}

func newModel(scope Scope) *model {
	return &model{automaton: newAutomaton(scope), queues: []queue{{}}, pushed: map[[2]uint32]uint32{}}
}

func (m *model) push(q, packet uint32) uint32 {
	id, known := m.pushed[[2]uint32{q, packet}]
	if !known {
		longer := queue{head: packet}
		if q != 0 {
			longer = queue{m.queues[q].head, m.push(m.queues[q].rest, packet)}
		}
		id, m.queues = uint32(len(m.queues)), append(m.queues, longer)
		m.pushed[[2]uint32{q, packet}] = id
	}
	return id
}

// disturb returns a queue after a Drop or a Duplicate of its first packet.
func (m *model) disturb(q uint32, e Event) uint32 {
	if e == Drop {
		return m.queues[q].rest
	}
	return m.push(q, m.queues[q].head)
}

// unelected returns a group that has just been created, with the budget for one election.
func unelected() cluster { return cluster{servers: [servers]uint32{0, 1, 2}, left: Timeout.cost()} }

// elect returns the state in which searches start: server 1 leads, and has a checkpoint.
func (m *model) elect() cluster {
	c := unelected()
	for steps := []step{{kind: Timeout}}; len(steps) > 0 && m.violation == ""; steps = m.ready(&c, steps[:0]) {
		m.take(&c, steps[0])
	}
	m.feed(&c, 0, input{kind: save})
	c.left = m.scope.budget()
	return c
}

// ready appends the syncs and deliveries that are due and not held back.
func (m *model) ready(c *cluster, steps []step) []step {
	for lane := range uint8(servers + links) {
		switch {
		case c.held&(1<<lane) != 0:
		case lane < servers && m.locals[c.servers[lane]].unsynced:
			steps = append(steps, step{kind: sync, lane: lane})
		case lane >= servers && c.links[lane-servers] != 0:
			steps = append(steps, step{kind: deliver, lane: lane})
		}
	}
	return steps
}

// enabled returns all steps that are possible in a state. It reuses the empty slice steps.
func (m *model) enabled(c *cluster, steps []step) []step {
	offer := func(possible bool, s step) {
		if possible && c.left.covers(m.scope.cost(s.kind)) && !m.scope.omits(s.kind, s.lane) {
			steps = append(steps, s)
		}
	}
	if steps = m.ready(c, steps); m.scope.InOrder && len(steps) > 0 {
		steps = steps[:1]
	} else if c.held != 0 {
		steps = append(steps, step{kind: release})
	}
	for _, due := range steps {
		offer(due.kind == deliver, step{kind: Drop, lane: due.lane})
		offer(due.kind == deliver, step{kind: Duplicate, lane: due.lane})
		offer(due.kind != release && m.scope.InOrder, step{kind: Delay, lane: due.lane})
	}
	offer(true, step{kind: Rollback})
	for lane := range uint8(servers) {
		l := m.locals[c.servers[lane]]
		for _, e := range [...]Event{Propose, Read, Heartbeat, Timeout, Crash, Pause, Lapse, Forward} {
			offer(l.permits(e), step{kind: e, lane: lane})
		}
		for change := range uint8(len(changes)) {
			offer(l.permits(Change), step{Change, lane, change})
		}
	}
	return steps
}

// take carries out a step.
func (m *model) take(c *cluster, s step) {
	if s.kind < events {
		c.left -= m.scope.cost(s.kind)
	}
	switch s.kind {
	case deliver:
		q := m.queues[c.links[s.lane-servers]]
		c.links[s.lane-servers] = q.rest
		m.feed(c, uint8(m.packets[q.head].to-1), input{deliver, q.head})
	case Drop, Duplicate:
		c.links[s.lane-servers] = m.disturb(c.links[s.lane-servers], s.kind)
	case Delay:
		c.held |= 1 << s.lane
	case Rollback:
		clear(c.links[:])
		m.feed(c, 0, input{kind: Rollback})
		m.feed(c, 1, input{kind: Rollback})
		m.feed(c, 2, input{kind: Crash})
	case release:
		c.held = 0
	case Timeout:
		for server := range uint8(servers) {
			m.feed(c, server, input{kind: forgetLeader})
		}
		m.feed(c, s.lane, input{kind: Timeout})
	case Lapse:
		for server := range uint8(servers) {
			m.feed(c, server, input{kind: wait})
		}
		m.feed(c, s.lane, input{kind: Lapse})
	case Read, Forward:
		m.feed(c, s.lane, input{s.kind, uint32(c.applied)})
	default:
		m.feed(c, s.lane, input{s.kind, uint32(s.change)})
	}
}

// feed gives an input to a server and puts what it sends on the links.
func (m *model) feed(c *cluster, server uint8, in input) {
	before, e := m.locals[c.servers[server]], m.next(c.servers[server], in)
	c.servers[server] = e.to
	for _, id := range e.sent {
		p := &m.packets[id]
		link := &c.links[(p.from-1)*(servers-1)+(p.to+servers-p.from-1)%servers]
		*link = m.push(*link, id)
	}
	m.checkStep(c, server, before)
}

package modelcheck

import (
	"fmt"
	"slices"

	"weir/model/heap"
)

// levels lists the servers in the order of a tuple. Of the orders tried, this one gives the smallest diagrams.
var levels = [servers]uint8{1, 2, 0}

// station is a server together with the packets that it has sent and that are still under way. A state of the cluster is a tuple of three.
type station struct {
	server uint8
	state  uint32          // position in automaton.locals
	out    [servers]uint32 // by receiver, positions in model.queues
}

// moves memoizes the steps of a station.
type moves struct {
	station
	// depth is an estimate of the longest path to the station. It only orders the work.
	depth  uint32
	popped [servers]uint32 // by receiver, the station without the first packet; 0 if not known yet
	fed    []fedMove
	// slot is one more than the station's position in the saturation that is in progress for its server, or 0.
	slot uint32
	// unsynced is copied from the state of the server, which saves a cache miss.
	unsynced bool
}

type fedMove struct {
	in input
	to uint32
}

// memo holds the known results of operations on a set.
type memo struct {
	saturated set
	received  []arc          // packets, and the results of receive
	offers    [servers][]arc // by receiver; nil if not known yet
}

// symbolic searches sets of states instead of single ones, by saturation (Ciardo, Lüttgen, Siminiceanu 2001). A set of tuples is saturated
// if it is closed under the syncs of its servers and the deliveries between them. The same sets of the last two stations occur with many
// first stations, and are stored and searched once.
type symbolic struct {
	*model
	diagram
	stations   []*moves // from 1 on
	stationIDs map[station]uint32
	memos      []memo // by set
	bytesMax   int
	worklists  [servers]worklist // closures nest, but only for different servers
}

// worklist is the memory of a closure, kept for reuse.
type worklist struct {
	arcs    []arc
	queued  []bool // by position in arcs
	pending heap.Heap[pendingArc]
}

func (y *symbolic) memo(s set) *memo { return grown(&y.memos, int(s)) }

func (y *symbolic) number(s station, depth uint32) uint32 {
	id, known := y.stationIDs[s]
	if !known {
		id = uint32(len(y.stations))
		y.stations, y.stationIDs[s] = append(y.stations, &moves{station: s, depth: depth, unsynced: y.locals[s.state].unsynced}), id
	}
	return id
}

// feed returns a station after an input.
func (y *symbolic) feed(id uint32, in input) uint32 {
	from := y.stations[id]
	for _, known := range from.fed {
		if known.in == in {
			return known.to
		}
	}
	s, e := from.station, y.next(from.state, in)
	s.state = e.to
	for _, packet := range e.sent {
		link := &s.out[y.packets[packet].to-1]
		*link = y.push(*link, packet)
	}
	if violation := y.locals[s.state].violation; violation != "" {
		y.fail("%s", violation)
	}
	to := y.number(s, from.depth+1)
	from.fed = append(from.fed, fedMove{in, to})
	return to
}

// pop returns the first packet on a link, which must not be empty, and the station without it.
func (y *symbolic) pop(from *moves, to uint8) (packet, rest uint32) {
	q := y.queues[from.out[to]]
	if from.popped[to] == 0 {
		s := from.station
		s.out[to] = q.rest
		from.popped[to] = y.number(s, from.depth+1)
	}
	return q.head, from.popped[to]
}

// stopped reports whether the search has failed. Sets are incomplete from then on.
func (y *symbolic) stopped() bool { return y.violation != "" || y.size > y.bytesMax }

// pendingArc is an arc whose steps have yet to be taken. Shallow stations come first, so that most are complete when their turn comes.
type pendingArc struct{ depth, slot uint32 }

// Before implements heap.Item.
func (a pendingArc) Before(b pendingArc) bool {
	return a.depth < b.depth || a.depth == b.depth && a.slot < b.slot
}

// saturate returns the smallest saturated set that contains s.
func (y *symbolic) saturate(s set) set {
	if s <= unit {
		return s
	}
	result := y.memo(s).saturated
	if result == empty {
		result = y.closure(s, func(a arc) arc { return arc{a.value, y.saturate(a.rest)} })
		y.memo(s).saturated = result
	}
	return result
}

// closure returns the smallest saturated set that contains the seeds, after prepare has replaced each arc by one with a saturated rest.
func (y *symbolic) closure(seeds set, prepare func(arc) arc) set {
	w := &y.worklists[y.stations[y.lowest(seeds)].server]
	arcs, queued, pending := w.arcs[:0], w.queued[:0], &w.pending
	var depth uint32 // of the station whose steps are being taken
	add := func(id uint32, rest set) {
		s := y.stations[id]
		if s.slot == 0 {
			arcs, queued, s.slot = append(arcs, arc{id, empty}), append(queued, false), uint32(len(arcs)+1)
		}
		i := s.slot - 1
		if rest = y.union(arcs[i].rest, rest); rest != arcs[i].rest && !queued[i] {
			queued[i] = true
			s.depth = max(s.depth, depth+1)
			pending.Push(pendingArc{s.depth, i})
		}
		arcs[i].rest = rest
	}
	for a := range y.arcs(seeds) {
		a = prepare(a)
		add(a.value, a.rest)
	}
	for pending.Len() > 0 && !y.stopped() {
		i := pending.Pop().slot
		a, s := arcs[i], y.stations[arcs[i].value]
		depth = s.depth
		for to := range uint8(servers) {
			if y.scope.Lossy && s.out[to] != 0 {
				_, sender := y.pop(s, to)
				add(sender, a.rest)
			}
		}
		if queued[i] = false; s.unsynced {
			add(y.feed(a.value, input{kind: sync}), a.rest)
		}
		for _, to := range levels[slices.Index(levels[:], s.server)+1:] {
			if s.out[to] != 0 {
				packet, sender := y.pop(s, to)
				add(sender, y.receive(a.rest, packet))
			}
		}
		for _, offer := range y.offers(a.rest, s.server) {
			add(y.feed(a.value, input{deliver, offer.value}), offer.rest)
		}
	}
	for _, a := range arcs {
		y.stations[a.value].slot = 0
	}
	w.arcs, w.queued = arcs, queued
	return y.collect(arcs)
}

// receive delivers a packet in each tuple of a saturated set, and saturates the result.
func (y *symbolic) receive(s set, packet uint32) set {
	for _, known := range y.memo(s).received {
		if known.value == packet {
			return known.rest
		}
	}
	var result set
	if uint64(y.stations[y.lowest(s)].server) == y.packets[packet].to-1 {
		result = y.closure(s, func(a arc) arc { return arc{y.feed(a.value, input{deliver, packet}), a.rest} })
	} else {
		result = y.closure(s, func(a arc) arc { return arc{a.value, y.receive(a.rest, packet)} })
	}
	y.memo(s).received = append(y.memo(s).received, arc{packet, result})
	return result
}

// offers returns each packet that a server outside a saturated set can receive from it next, with the tuples that remain. Those are
// saturated too, since no step within the set but a loss depends on that link.
func (y *symbolic) offers(s set, to uint8) []arc {
	if s == unit {
		return nil
	}
	if known := y.memo(s).offers[to]; known != nil {
		return known
	}
	offers := []arc{}
	var remaining [][]arc // for each offer
	add := func(packet uint32, a arc) {
		i := slices.IndexFunc(offers, func(o arc) bool { return o.value == packet })
		if i < 0 {
			i, offers, remaining = len(offers), append(offers, arc{value: packet}), append(remaining, nil)
		}
		remaining[i] = append(remaining[i], a)
	}
	for a := range y.arcs(s) {
		if from := y.stations[a.value]; from.out[to] != 0 {
			packet, sender := y.pop(from, to)
			add(packet, arc{sender, a.rest})
			for y.scope.Lossy && y.stations[sender].out[to] != 0 {
				_, sender = y.pop(y.stations[sender], to)
				add(packet, arc{sender, a.rest})
			}
		}
		for _, offer := range y.offers(a.rest, to) {
			add(offer.value, arc{a.value, offer.rest})
		}
	}
	for i := range offers {
		offers[i].rest = y.collect(remaining[i])
	}
	y.memo(s).offers[to] = offers
	return offers
}

// happen returns what a station may become when an event happens at the given server or on one of its links.
func (y *symbolic) happen(id uint32, e Event, at uint8) (after []uint32) {
	s := y.stations[id]
	if e == Timeout {
		id = y.feed(id, input{kind: forgetLeader})
	}
	switch {
	case y.scope.omits(e, at):
		return nil
	case s.server != at:
		return []uint32{id}
	case y.locals[s.state].permits(e):
		return []uint32{y.feed(id, input{kind: e})}
	}
	for to, link := range s.out {
		if link != 0 && (e == Drop || e == Duplicate) {
			changed := s.station
			changed.out[to] = y.disturb(link, e)
			after = append(after, y.number(changed, s.depth+1))
		}
	}
	return after
}

// check checks the rules between servers. They read little of a server's state, so one station stands for all that agree in that part.
func (y *symbolic) check(s set) {
	byView, byState := map[string][]uint32{}, make([][]uint32, len(y.locals))
	views := y.image(&y.diagram, s, func(id uint32) []uint32 {
		st := y.stations[id]
		if byState[st.state] == nil {
			view := fmt.Sprint(st.server, y.locals[st.state].view)
			if byView[view] == nil {
				byView[view] = []uint32{id}
			}
			byState[st.state] = byView[view]
		}
		return byState[st.state]
	})
	var c cluster
	var walk func(set)
	walk = func(s set) {
		if s == unit {
			y.checkState(&c)
			y.checkDurable(&c)
		}
		for a := range y.arcs(s) {
			c.servers[y.stations[a.value].server] = y.stations[a.value].state
			walk(a.rest)
		}
	}
	walk(views)
}

// searchSets is Search for a symbolic scope. It computes the states of each remaining budget in turn, the larger budgets first.
func (m *model) searchSets(start cluster, bytesMax int, progress func(Result)) (Result, error) {
	y := &symbolic{
		model: m, diagram: newDiagram(), stations: []*moves{nil}, stationIDs: map[station]uint32{}, bytesMax: bytesMax,
	}
	first := unit
	for _, server := range slices.Backward(levels[:]) {
		first = y.intern([]arc{{y.number(station{server: server, state: start.servers[server]}, 0), first}})
	}
	var result Result
	seeds := map[budget]set{start.left: first}
	for budgets := []budget{start.left}; len(budgets) > 0; budgets = budgets[1:] {
		left := budgets[0]
		reached := y.saturate(seeds[left])
		y.check(reached)
		for e := range events {
			for at := uint8(0); at < servers && left.covers(e.cost()) && !y.stopped(); at++ {
				less := left - e.cost()
				if !slices.Contains(budgets, less) {
					budgets = append(budgets, less)
				}
				seeds[less] = y.union(seeds[less], y.image(&y.diagram, reached, func(id uint32) []uint32 { return y.happen(id, e, at) }))
			}
		}
		result = Result{States: result.States + y.count(reached), Executions: y.executions, Violation: y.violation}
		if y.stopped() {
			break
		}
		if progress != nil {
			progress(result)
		}
	}
	if y.violation == "" && y.stopped() {
		return result, fmt.Errorf("%w: its sets of states take too much memory", ErrTooLarge)
	}
	return result, nil
}

package multiraft

import (
	"cmp"
	"iter"
	"slices"

	"weir/model/meta"
	"weir/node/replica"
	"weir/spec/ident"
)

// registry holds the groups that a server knows.
type registry struct {
	catalog      *meta.Machine
	catalogGroup *Group // nil without JetStream
	byID         map[ident.Group]*Group
	// slots repeats entries of byID, each at its id modulo groupSlots. Every message is looked up several times, and the map costs more than
	// most of the work that follows.
	slots   [groupSlots]*Group
	byName  map[streamKey]*Group
	last    nameLookup // the latest answer of Named, which is asked for every acknowledgement
	running []*Group   // every group with a replica, in the order of their start; loops use All
	starts  uint64     // how many replicas have started
}

// groupSlots is the number of groups that Get can find without the map. Of those that share a slot, the newest has it.
const groupSlots = 1024

type streamKey struct{ account, stream string }

// nameLookup is an entry of byName, or the lack of one.
type nameLookup struct {
	key   streamKey
	group *Group
}

func newRegistry() registry {
	return registry{byID: map[ident.Group]*Group{}, byName: map[streamKey]*Group{}}
}

// Get returns the group with the given id, or nil.
func (r *registry) Get(id ident.Group) *Group {
	if g := r.slots[id%groupSlots]; g != nil && g.ID == id {
		return g
	}
	return r.byID[id]
}

// put registers a group, in place of any other with its id.
func (r *registry) put(g *Group) {
	r.byID[g.ID] = g
	r.slots[g.ID%groupSlots] = g
}

// Named returns the group of the named stream, or nil. It remembers its answer, so it needs exclusive access like a change.
func (r *registry) Named(account, stream string) *Group {
	if key := (streamKey{account, stream}); key != r.last.key {
		r.last = nameLookup{key, r.byName[key]}
	}
	return r.last.group
}

// All visits the groups with a local replica, in the order in which they started. Replicas may start and stop during the loop, as they do
// when its body lets the catalog apply an entry. The loop then visits each of the others once, and none that has stopped or is new.
func (r *registry) All() iter.Seq[*Group] {
	return func(yield func(*Group) bool) {
		newest := r.starts
		for at := 0; at < len(r.running) && r.running[at].startNumber <= newest; at++ {
			number := r.running[at].startNumber
			if !yield(r.running[at]) {
				return
			}
			if at >= len(r.running) || r.running[at].startNumber != number {
				next, _ := r.placeOf(number + 1)
				at = next - 1
			}
		}
	}
}

// ReplicaCount returns how many groups have a local replica.
func (r *registry) ReplicaCount() int { return len(r.running) }

// CatalogGroup returns the catalog's group, or nil without JetStream. It may have no replica.
func (r *registry) CatalogGroup() *Group { return r.catalogGroup }

// Catalog returns the local copy of the catalog, which may be stale, or nil without JetStream.
func (r *registry) Catalog() *meta.Machine { return r.catalog }

// has reports whether g is still registered. Queues keep groups that have been deleted since.
func (r *registry) has(g *Group) bool { return r.Get(g.ID) == g }

// withReplica returns the group with the given id if it has a local replica, and nil otherwise.
func (r *registry) withReplica(id ident.Group) *Group {
	if g := r.Get(id); g != nil && g.Replica != nil {
		return g
	}
	return nil
}

// ownerOf returns the group of a replica, or nil if the replica has been dropped or replaced.
func (r *registry) ownerOf(own *replica.Replica) *Group {
	if g := r.Get(own.Group()); g != nil && g.Replica == own {
		return g
	}
	return nil
}

// leads reports whether this server serves the group with the given id as its leader.
func (r *registry) leads(id ident.Group) bool {
	g := r.Get(id)
	return g != nil && g.Leads()
}

// hasCatalog reports whether this server runs a replica of the catalog.
func (r *registry) hasCatalog() bool { return r.catalogGroup != nil && r.catalogGroup.Replica != nil }

// setCatalogGroup registers the group of the catalog, in place of any earlier one.
func (r *registry) setCatalogGroup(g *Group) {
	r.catalogGroup = g
	r.put(g)
}

// addStream registers the group of a stream.
func (r *registry) addStream(g *Group) {
	r.put(g)
	r.nameStream(g)
}

// nameStream lets Named find a stream. A successor gets its name only with the exchange, because acks belong to the held stream until then.
func (r *registry) nameStream(g *Group) {
	if !g.Entry.Config.IsSuccessor() {
		r.byName[streamKey{g.Entry.Account, g.Entry.Name}] = g
		r.last = nameLookup{}
	}
}

// removeStream forgets the group of a deleted stream.
func (r *registry) removeStream(g *Group) {
	delete(r.byID, g.ID)
	if slot := &r.slots[g.ID%groupSlots]; *slot != nil && (*slot).ID == g.ID {
		*slot = nil
	}

	key := streamKey{g.Entry.Account, g.Entry.Name}
	if r.byName[key] == g { // a new stream may already have the name
		delete(r.byName, key)
		r.last = nameLookup{}
	}
}

// replicaStarted and replicaStopped maintain the result of All.
func (r *registry) replicaStarted(g *Group) {
	r.starts++
	g.setStartNumber(r.starts)
	r.running = append(r.running, g)
}

func (r *registry) replicaStopped(g *Group) {
	if at, found := r.placeOf(g.startNumber); found {
		r.running = slices.Delete(r.running, at, at+1)
	}
}

// placeOf returns the index in running of the replica with a start number, or else that of the next one.
func (r *registry) placeOf(startNumber uint64) (at int, found bool) {
	return slices.BinarySearchFunc(r.running, startNumber, func(g *Group, n uint64) int { return cmp.Compare(g.startNumber, n) })
}

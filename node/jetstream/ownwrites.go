package jetstream

import (
	"weir/node/internal/limits"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// A fetch with no_wait has to see the publishes and NAKs of its own connection, and must not wait for those of others
// (internal/delivery/nowait.go). So the leader remembers which batch holds the latest such write of each connection.

// writer is a connection that writes to a stream.
type writer struct {
	group ident.Group
	// client is the result of bridge.Message.Sender.
	client uint64
	// consumer is the consumer that a NAK concerns, or 0 for a publish.
	consumer uint64
}

// ownWrites holds the latest batch of each writer. Decided batches are swept out, so the backlogs of proposals bound its size.
type ownWrites struct {
	batches map[writer]uint64
	// sweepAt is the size of batches at which the next sweep is due.
	sweepAt int
	// last and lastBatch repeat the latest entry, which spares a run of publishes the map.
	last      writer
	lastBatch uint64
}

// sweepWriters is the least number of new writers between two sweeps.
const sweepWriters = 1024

// noteWrite follows the proposal of a publish or an undelayed NAK.
func (s *shared) noteWrite(g *multiraft.Group, client, consumer uint64) {
	o := &s.ownWrites
	w := writer{group: g.ID, client: client, consumer: consumer}
	batch := g.Replica.Proposals.Newest()
	if client == 0 || w == o.last && batch == o.lastBatch {
		return
	}

	if len(o.batches) >= o.sweepAt {
		s.sweepWrites()
	}
	o.batches[w] = batch
	o.last, o.lastBatch = w, batch
}

// sweepWrites forgets the writers whose batches are decided.
func (s *shared) sweepWrites() {
	o := &s.ownWrites
	if o.batches == nil {
		o.batches = map[writer]uint64{}
	}
	for w, batch := range o.batches { // order-free: each entry is judged by itself
		if !s.undecided(w.group, batch) {
			delete(o.batches, w)
		}
	}
	o.sweepAt = 2*len(o.batches) + sweepWriters
}

// undecided reports whether a batch of a stream that is led here has yet to be applied or dropped.
func (s *shared) undecided(id ident.Group, batch uint64) bool {
	g := s.groups.Get(id)
	if g == nil || !g.Leads() {
		return false
	}
	// A higher number stems from an earlier replica of the stream on this server.
	return batch <= g.Replica.Proposals.Newest() && !g.Replica.Proposals.Decided(batch)
}

func (d *deliveries) Undecided(id ident.Group, batch uint64) bool { return d.undecided(id, batch) }

func (d *deliveries) LastWrite(id ident.Group, consumer, client uint64) uint64 {
	publish := d.ownWrites.batches[writer{group: id, client: client}]
	nak := d.ownWrites.batches[writer{group: id, client: client, consumer: consumer}]
	return max(publish, nak)
}

func (d *deliveries) TooManyParked(id ident.Group, consumer string) {
	if g := d.groups.Get(id); g != nil {
		d.step.Reached(limits.NoWaitFetches, g.Entry.Account, g.Entry.Name, consumer)
	}
}

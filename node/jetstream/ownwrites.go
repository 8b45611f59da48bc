package jetstream

import (
	"bytes"
	"slices"

	"weir/model/subject"
	"weir/node/internal/limits"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// A fetch with no_wait has to see the publishes and NAKs of its own connection (internal/delivery/nowait.go). It must not wait for those of
// others, nor for publishes that its consumer does not select. So the leader remembers which batch holds the latest such write of each
// connection, and the subjects of the latest publishes. A publish whose subject is not known counts for every consumer.

const (
	// rememberedSubjects is the number of subjects that a server remembers, and rememberedBytes the greatest length of each.
	rememberedSubjects = 4096
	rememberedBytes    = 200
	// fetchComparisons is how many pairs of a subject and a filter one fetch may compare.
	fetchComparisons = 1024
	// sweepWriters is the least number of new writers between two sweeps.
	sweepWriters = 1024
	// recentWriters is the number of streams whose latest writer is found without the map.
	recentWriters = 16
)

// writer is a connection that writes to a stream.
type writer struct {
	group ident.Group
	// client is the result of bridge.Message.Sender.
	client uint64
	// consumer is the consumer that a NAK concerns, or 0 for a publish.
	consumer uint64
}

// write is the latest of a writer's consecutive publishes to one subject, or a NAK. The zero value stands for none.
type write struct {
	batch uint64
	// subject is the number of its rememberedSubject, or 0 if it has none.
	subject uint64
}

// rememberedSubject is the stored subject of a write, and leads to the writer's write before that.
type rememberedSubject struct {
	previous write
	length   int
	buffer   [rememberedBytes]byte
}

func (r *rememberedSubject) text() []byte { return r.buffer[:r.length] }

// ownWrites holds the latest write of each writer. Decided batches are swept out, so the backlogs of proposals bound its size.
type ownWrites struct {
	latest map[writer]*write
	// sweepAt is the size of latest at which the next sweep is due.
	sweepAt int
	// recent repeats an entry of latest for each of some streams, which spares a run of publishes the map. A sweep clears it.
	recent [recentWriters]struct {
		writer writer
		write  *write
	}
	// subjects is a ring. Its entries are numbered from 1 to newestSubject.
	subjects      []rememberedSubject
	newestSubject uint64
}

// subjectOf returns the subject of a write, or nil if that is not known.
func (o *ownWrites) subjectOf(w write) *rememberedSubject {
	if w.subject == 0 || o.newestSubject-w.subject >= rememberedSubjects {
		return nil
	}
	return &o.subjects[(w.subject-1)%rememberedSubjects]
}

// latestOf returns the latest write of a writer.
func (o *ownWrites) latestOf(w writer) write {
	if latest := o.latest[w]; latest != nil {
		return *latest
	}
	return write{}
}

// remember returns the number for the subject of the publish that follows a write, or 0 if the subject is empty or too long.
func (o *ownWrites) remember(previous write, text []byte) uint64 {
	if len(text) == 0 || len(text) > rememberedBytes {
		return 0
	}
	if r := o.subjectOf(previous); r != nil && bytes.Equal(r.text(), text) {
		return previous.subject
	}

	if len(o.subjects) < rememberedSubjects {
		o.subjects = append(o.subjects, rememberedSubject{})
	}
	r := &o.subjects[o.newestSubject%rememberedSubjects]
	r.previous = previous
	r.length = copy(r.buffer[:], text)
	o.newestSubject++
	return o.newestSubject
}

// notePublish follows the proposal of a message that a client has published to a subject.
func (s *shared) notePublish(g *multiraft.Group, client uint64, to []byte) {
	var stored []byte
	mayBeTransformedAnew := g.Stream.ConfigVersion() < g.Entry.Version
	if g.Stream.HasConsumers() && !mayBeTransformedAnew {
		stored = g.Stream.Estimator().CertainSubject(to)
	}
	s.noteWrite(g, writer{group: g.ID, client: client}, stored)
}

// noteNak follows the proposal of an undelayed NAK.
func (s *shared) noteNak(g *multiraft.Group, client, consumer uint64) {
	s.noteWrite(g, writer{group: g.ID, client: client, consumer: consumer}, nil)
}

func (s *shared) noteWrite(g *multiraft.Group, w writer, storedSubject []byte) {
	if w.client == 0 {
		return
	}
	o := &s.ownWrites
	recent := &o.recent[w.group%recentWriters]
	if recent.writer != w {
		latest := s.entryOf(w)
		recent.writer, recent.write = w, latest
	}
	*recent.write = write{batch: g.Replica.Proposals.Newest(), subject: o.remember(*recent.write, storedSubject)}
}

// entryOf returns the entry of a writer in ownWrites.latest, and adds one if there is none.
func (s *shared) entryOf(w writer) *write {
	o := &s.ownWrites
	latest := o.latest[w]
	if latest == nil {
		if len(o.latest) >= o.sweepAt {
			s.sweepWrites()
		}
		latest = new(write)
		o.latest[w] = latest
	}
	return latest
}

// sweepWrites forgets the writers whose batches are decided.
func (s *shared) sweepWrites() {
	o := &s.ownWrites
	if o.latest == nil {
		o.latest = map[writer]*write{}
	}
	for w, latest := range o.latest { // order-free: each entry is judged by itself
		if !s.undecided(w.group, latest.batch) {
			delete(o.latest, w)
		}
	}
	clear(o.recent[:])
	o.sweepAt = 2*len(o.latest) + sweepWriters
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

func (d *deliveries) LastWrite(id ident.Group, consumer, client uint64, filters []string) uint64 {
	nak := d.ownWrites.latestOf(writer{group: id, client: client, consumer: consumer})
	return max(d.lastPublish(id, client, filters), nak.batch)
}

// lastPublish returns the latest batch with a publish of a client that filters may select. If there is none, it returns 0 or a decided batch.
func (d *deliveries) lastPublish(id ident.Group, client uint64, filters []string) uint64 {
	publish := d.ownWrites.latestOf(writer{group: id, client: client})
	if len(filters) == 0 {
		return publish.batch
	}

	for range fetchComparisons / len(filters) {
		stored := d.ownWrites.subjectOf(publish)
		if stored == nil || !d.undecided(id, publish.batch) {
			break
		}
		selected := slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(stored.text(), filter) })
		if selected {
			break
		}
		publish = stored.previous
	}
	return publish.batch
}

func (d *deliveries) TooManyParked(id ident.Group, consumer string) {
	if g := d.groups.Get(id); g != nil {
		d.step.Reached(limits.NoWaitFetches, g.Entry.Account, g.Entry.Name, consumer)
	}
}

package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// With Config.Async, a write that holds only published messages is released: Raft is told that it is durable as soon as it is submitted, so
// the messages are applied and acknowledged during the sync. A crash can lose them.
//
// Nothing else is weakened. Any other write waits for its sync, which also covers all earlier ones, and later writes are not released before
// it. So a consumer receives only durable messages, and a member that joins is sent only durable entries.

// Bounds of the writes that are released and not yet durable. Beyond them, publishers wait for the disk.
const (
	releasedWritesMax = 1024
	releasedBytesMax  = 8 << 20
)

// released describes the prefix of the pending writes that has been released.
type released struct {
	writes, bytes int
	suspended     bool // see Synced
}

// Async reports whether messages may be acknowledged before they are durable.
func (p *Proposals) Async() bool { return p.config.Async && p.members.sole && p.members.pending == 0 }

// Synced reports whether all applied entries are durable. If not, the replica releases no more writes until that has been true for the
// duration of a sync, so a caller that asks in every step cannot starve.
func (r *Replica) Synced() bool {
	early := &r.writer.released
	early.suspended = early.writes > 0
	return early.writes == 0
}

// releaseWrites releases as many pending writes as possible.
func (r *Replica) releaseWrites(sink Sink) {
	early := &r.writer.released
	if !r.Proposals.Async() || early.suspended {
		return
	}
	for early.writes < min(len(r.writer.pending), releasedWritesMax) && early.bytes < releasedBytesMax {
		p := &r.writer.pending[early.writes]
		if !r.serving || !r.Proposals.onlyMessages(p.entries) {
			return
		}
		for _, e := range p.entries {
			p.releasedBytes += len(e.Data)
		}
		early.writes, early.bytes = early.writes+1, early.bytes+p.releasedBytes
		r.log.Append(p.entries)
		r.respond(p.responses, sink)
		p.entries, p.responses = nil, nil
	}
}

// noteDurable accounts for the oldest pending writes, which have become durable.
func (e *released) noteDurable(done []pendingAppend) {
	if e.writes == 0 && len(done) > 0 {
		e.suspended = false
	}
	for i := range done[:min(len(done), e.writes)] {
		e.writes, e.bytes = e.writes-1, e.bytes-done[i].releasedBytes
	}
}

// onlyMessages reports whether there are entries, and all are proposed batches that only store messages of publishers.
func (p *Proposals) onlyMessages(entries []*pb.Entry) bool {
	batches := p.closed[:p.proposed]
	for _, e := range entries {
		i := slices.IndexFunc(batches, func(b *Batch) bool { return b.matches(e) })
		if i < 0 || batches[i].stores != batches[i].Len() {
			return false
		}
		batches = batches[i+1:]
	}
	return len(entries) > 0
}

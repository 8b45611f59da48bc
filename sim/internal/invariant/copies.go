package invariant

import (
	"cmp"
	"slices"

	"weir/disk/wal"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/ident"
)

// A work queue or an interest stream removes what a mirror or source has acknowledged. So the copy must have committed those messages by
// the time that the origin's leader writes the ack to its log.

// copyName identifies a copy at its origin: by the consumer that the copy's configuration names, or else by the copy's own name.
type copyName struct{ stream, consumer string }

func (c *Commits) noteCopied(name string, origin *jsapi.StreamSource, through uint64) {
	key := copyName{stream: name}
	if origin.Consumer != nil {
		key = copyName{consumer: origin.Consumer.Name}
	}
	if c.copied[origin.Name] == nil {
		c.copied[origin.Name] = map[copyName]uint64{}
	}
	c.copied[origin.Name][key] = max(c.copied[origin.Name][key], through)
}

func selects(filters []string, on string) bool {
	return len(filters) == 0 || slices.ContainsFunc(filters, func(filter string) bool { return subject.Matches(on, filter) })
}

// checkCopyAcks checks an entry that is being appended, if this server has proposed it.
func (m *Monitor) checkCopyAcks(group ident.Group, e *wal.Entry) {
	c := m.checker.Commits
	if c == nil || len(c.copied) == 0 || e.Type != 0 {
		return
	}
	r := m.replica(group)
	if r == nil || !r.IsLeader() || r.Term() != e.Term {
		return
	}
	origin, isStream := r.Machine().(*stream.Machine)
	if !isStream || c.copied[origin.Name()] == nil || e.Index <= origin.Applied() {
		return
	}

	batch, err := command.Read(e.Data)
	for cmd := new(command.Command); err == nil && batch.Next(cmd); {
		// A copy in another account or domain acknowledges as a client does.
		if cmd.Kind != command.AckCopied && cmd.Kind != command.Ack {
			continue
		}
		if feed := origin.Consumer(cmd.Consumer); feed != nil && feed.Config().AckPolicy == jsapi.AckFlowControl {
			m.checkCopyAck(origin, feed, cmd.StreamSeq)
		}
	}
}

// checkCopyAck checks an ack of all messages up to a sequence. It may reach beyond the copy's position, over messages that the copy does
// not want.
func (m *Monitor) checkCopyAck(origin *stream.Machine, feed *consumer.State, acked uint64) {
	metadata := feed.Config().Metadata
	key := copyName{stream: cmp.Or(metadata["_nats.mirror.stream"], metadata["_nats.src.stream"])}
	if key.stream == "" {
		key.consumer = feed.Name()
	}
	through, isCopy := m.checker.Commits.copied[origin.Name()][key]
	if !isCopy {
		return
	}

	// Sequences can have wide gaps, and an early ack shows among its last messages.
	const searchedMax = 1024
	for seq := acked; seq > through && acked-seq < searchedMax; seq-- {
		stored, held := origin.Get(seq)
		if !held || !feed.Owes(seq) {
			continue
		}
		if selects(feed.Filters(), stored.Subject) {
			m.checker.objectTo("copy-acked-before-commit", "node %d acknowledges message %d of %s for %s, whose copy has committed only up to %d",
				m.Index, seq, origin.Name(), feed.Name(), through)
			return
		}
	}
}

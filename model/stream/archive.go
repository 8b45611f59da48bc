package stream

import (
	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
)

// A stream that is restored from an archive receives its messages as Copy commands, and then its consumers as RestoreConsumer
// commands. All of them are idempotent. Clients do not see the stream until the catalog marks it complete; the PutStream that follows
// enforces its limits.

// restoreMessage stores the next message of the archive with its original sequence and timestamp. A command without a subject
// advances the stream over a gap.
func (m *Machine) restoreMessage(c *command.Command) {
	switch err := m.writer.checker.CheckSeq(c.Origin.Seq); {
	case err != nil:
		m.entry.Reject(err)
	case c.Origin.Seq == 0: // the stream starts at 1 although it never had a message
		m.remover.PurgeBelow(1)
		m.entry.Result()
	case c.Origin.Seq <= m.index.Last(): // a retry
		m.entry.Result().Seq = c.Origin.Seq
	case c.Origin.After != m.index.Last():
		m.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
	case len(c.Subject) == 0:
		m.index.Skip(c.Origin.Seq, m.writer.stamp(c.Origin.Time))
		if m.index.Len() == 0 { // the first sequence has moved
			m.consumers.Purged()
		}
		m.entry.Result().Seq = c.Origin.Seq
	default:
		m.storeArchived(c)
	}
}

func (m *Machine) storeArchived(c *command.Command) {
	p := admit.Message{Subject: c.Subject, Payload: c.Payload}
	p.SetHeader(c.Header)
	p.Fields.Rollup = nil // the messages that it replaced are not in the archive
	if err := m.writer.checker.Storable(&p); err != nil {
		m.entry.Reject(err)
		return
	}
	m.writer.storeAt(&p, c.Origin.Seq, c.Origin.Time)

	// An archive holds neither the duplicate window nor, necessarily, the positions in sources. Both are derived from the headers.
	stored := min(m.index.EffectiveLastTime(), m.clock)
	if len(p.Fields.MsgID) > 0 && m.clock-stored < int64(m.config.DuplicateWindow) && !m.window.Full(m.clock, 0) {
		m.rememberArchived(&p, c.Origin.Seq, stored)
	}
	if name, seq, ok := header.ParseSource(p.Fields.StreamSource); ok && seq <= SeqMax {
		m.resumeSource(name, seq, 0, nil)
	}
}

// rememberArchived puts a restored message that has an ID into the duplicate window. stored is when it was first stored.
func (m *Machine) rememberArchived(p *admit.Message, seq uint64, stored int64) {
	// A client can send the fields of a republished message too. Its retry has the same payload, so that is still a duplicate.
	cameFromStream := len(p.Fields.StreamSource) > 0 || header.Has(p.Header, header.LastSequence)
	p.Rules = m.entry.Rules
	p.Copied = cameFromStream && p.Rules.Has(rules.CopiesComparePayloads)

	identity := p.Identify()
	if _, repeats := m.window.Find(identity, m.clock); !p.Copied || !repeats {
		m.window.Insert(identity, seq, stored)
	}
}

// resumeSource records a position that the archive names for a source. It can be lower than an earlier one, if the source was recreated.
func (m *Machine) resumeSource(name []byte, through uint64, time int64, history []byte) {
	if !m.Version().Has(rules.RestoreSetsPositions) {
		earlier, _ := m.sources.Get(name)
		through = max(through, earlier.Through)
	}
	m.sources.Resume(name, through, m.Version())
	m.noteSourceTime(name, time)
	m.sources.ResumeHistory(name, history, m.Version())
}

// skipSequences applies a SkipSequences command.
func (m *Machine) skipSequences(c command.SkipSequencesArgs) {
	switch {
	case !m.entry.Rules.Has(rules.RestoresSkipSequences):
		m.entry.Reject(jsapi.CodeStreamRestore.With("the stream has not adopted the cluster's new version yet; restore it again"))
	case !m.index.SetFloor(c.Floor):
		m.entry.Reject(jsapi.CodeStreamRestore.With("the archive skips more sequences than a stream has"))
	default:
		m.entry.Result()
	}
}

// SequenceFloor returns the lowest sequence that a new message may get, or 0 if no restore has set one. The stream may have passed it.
func (m *Machine) SequenceFloor() uint64 { return m.index.Floor() }

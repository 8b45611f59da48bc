package stream

import (
	"slices"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/source"
)

// A mirror stores the messages of its origin under their original sequences and timestamps. A stream with sources stores their
// messages under sequences of its own. In both cases a message that the stream's own limits reject stops the copying with an error;
// it is never skipped.

// Copied returns how far a mirror has copied its origin.
func (m *Machine) Copied() Copied { return m.mirror }

// Sourced returns how far the source with an index name has been copied.
func (m *Machine) Sourced(name string) Copied {
	position, _ := m.sources.Get([]byte(name))
	return position
}

// SourceTime returns when a source stored the last message that was copied from it, in Unix nanoseconds, or 0 if that is not known.
func (m *Machine) SourceTime(name string) int64 {
	if time := m.sources.Time([]byte(name)); time != source.NothingCopied {
		return time
	}
	return 0
}

// Taken recognizes messages that a stream has copied before.
type Taken = source.Taken

// SourceTaken returns what a source is to pass over: what it has copied itself, and what the sources that it replaces have copied.
func (m *Machine) SourceTaken(name string) *Taken { return m.sources.Taken([]byte(name)) }

// SourceRun returns the part of its origin of which a source has lately taken all that it selects.
func (m *Machine) SourceRun(name string) source.Run { return m.sources.Run([]byte(name)) }

// SourceSpan is a part of an origin of which a source has taken all that it selects.
type SourceSpan = source.Span

// BoundShared lowers the sequence up to which a restored origin of a source may have messages that were copied before, as far as its
// lineage rules that out.
func (m *Machine) BoundShared(name string, origin Lineage, shared uint64) uint64 {
	return m.sources.BoundShared([]byte(name), origin, shared)
}

// BoundByFollowed lowers that sequence for an origin that comes from a backup of the incarnation in which the source has its position.
func (m *Machine) BoundByFollowed(name string, origin Lineage, shared uint64) uint64 {
	return m.sources.BoundByFollowed([]byte(name), origin, shared)
}

// SharedWithMirror returns the sequence up to which a mirror may have messages that a source has copied from one with the same origin and
// filters, or 0.
func (m *Machine) SharedWithMirror(name string, mirror Lineage) uint64 {
	return m.sources.SharedWithMirror([]byte(name), mirror)
}

// FinishedSpans returns what sources have taken before they were removed, restored or otherwise interrupted.
func (m *Machine) FinishedSpans() []SourceSpan { return m.sources.Finished() }

func (m *Machine) noteSourceTime(name []byte, time int64) {
	if m.Version().Has(rules.RestoreChecksOrigins) {
		m.sources.SetTime(name, time)
	}
}

// RetiredSourceBytes bounds the names of the removed sources whose positions an archive has.
const RetiredSourceBytes = 64 << 10

// SourcePositions returns, for an archive, the last copied sequence and the SourceTime of each source by its index name. That includes
// those that were removed, since they may be added again. A source of which nothing has been copied has the sequence 0, and so starts as
// configured.
func (m *Machine) SourcePositions() (seqs map[string]uint64, times map[string]int64) {
	seqs = map[string]uint64{}
	times = map[string]int64{}
	add := func(name string) {
		seqs[name] = 0
		if time := m.sources.Time([]byte(name)); time != source.NothingCopied {
			seqs[name] = m.Sourced(name).Through
			times[name] = time
		}
	}
	for _, s := range m.config.Sources {
		add(s.IndexName())
	}
	room := RetiredSourceBytes
	for _, name := range slices.Backward(m.sources.Names()) {
		if _, configured := seqs[name]; !configured && len(name) <= room {
			room -= len(name)
			add(name)
		}
	}
	return seqs, times
}

// archivedHistoryBytes bounds the histories in an archive, with their names. A source without one is restored with its position alone.
const archivedHistoryBytes = 256 << 10

// SourceHistories returns, for an archive, what the sources have taken, by their index names.
func (m *Machine) SourceHistories() map[string][]byte {
	if !m.Version().Has(rules.SourcesKeepHistory) {
		return nil
	}

	histories, room := map[string][]byte{}, archivedHistoryBytes
	for _, name := range slices.Backward(m.sources.Names()) {
		if history := m.sources.AppendHistory(nil, []byte(name)); len(name)+len(history) <= room {
			room -= len(name) + len(history)
			histories[name] = history
		}
	}
	return histories
}

// follow points a mirror at an incarnation of its origin.
func (m *Machine) follow(c command.FollowArgs) {
	next := source.Position{Incarnation: c.Incarnation, Through: c.After}
	continues := c.Continues && m.entry.Rules.Has(rules.CopiesOutliveRestore)
	recreated := m.mirror.Incarnation != 0 && !continues
	// Messages of two incarnations are never mixed: a mirror must be purged before it follows a recreated origin.
	if m.config.Mirror == nil || !m.mirror.CanSwitch(c.Previous, next) || recreated && m.index.Len() > 0 {
		m.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
		return
	}
	if recreated && m.entry.Rules.Has(rules.MirrorRestarts) { // the new origin reuses sequences that the mirror has already assigned
		if m.entry.Rules.Has(rules.RestartForgetsUploads) {
			m.uploads.Clear()
			m.writer.purgeOrphans() // these are all postponed purges, since the mirror is empty
		}
		m.index.Restart(next.Through)
		m.expiry.Restarted()
		m.consumers.Restarted()
		if m.entry.Rules.Has(rules.SequenceEpochs) {
			m.epoch = Epoch{ID: m.nextEpochID()}
		}
	}
	next.Through = max(next.Through, m.index.Last())
	m.mirror = next
	m.origins.mirrored = ""
	if m.index.Len() == 0 && next.Through > m.index.Last() {
		m.remover.PurgeBelow(next.Through + 1)
	}
	m.entry.Result().Seq = next.Through
}

// copy stores the next message of a mirror's origin, or of the archive being restored.
func (m *Machine) copy(c *command.Command) {
	if m.config.Restoring() {
		m.restoreMessage(c)
		return
	}
	if m.config.Mirror == nil || !m.mirror.CanAdvance(source.Position{Incarnation: c.Origin.Incarnation, Through: c.Origin.After}, c.Origin.Seq) {
		m.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
		return
	}
	if len(c.Subject) == 0 || c.Origin.Seq <= m.index.Last() { // a purge may have moved the mirror ahead
		m.entry.Result().Seq = c.Origin.Seq
	} else if err := m.writer.storeMirrored(c); err != nil {
		m.entry.Reject(err)
		return
	}
	m.mirror.Through = c.Origin.Seq
}

// followSource points the stream at an incarnation of a source. During a restore it records the archive's position in the source.
func (m *Machine) followSource(c command.FollowSourceArgs) {
	next := source.Position{Incarnation: c.Incarnation, Through: c.After}
	switch position, known := m.sources.Get([]byte(c.Source)); {
	case m.config.Restoring():
		m.resumeSource([]byte(c.Source), next.Through, c.Time, []byte(c.History))
	case known && position.CanSwitch(c.Previous, next):
		if m.config.AllowMsgCounter && m.entry.Rules.Has(rules.CountersOutliveOrigins) {
			m.sources.LeaveEra([]byte(c.Source))
		}
		m.sources.Switch([]byte(c.Source), next, c.Shared)
		if position.Through == 0 {
			m.noteSourceTime([]byte(c.Source), source.NothingCopied)
		}
	default:
		m.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
		return
	}
	m.entry.Result().Seq = next.Through
}

// copySource stores the next message of a source. A command without a subject only advances the position; with a time, over a
// message that the stream has already.
func (m *Machine) copySource(c *command.Command) {
	position, known := m.sources.Get(c.Origin.Source)
	if !known || !position.CanAdvance(source.Position{Incarnation: c.Origin.Incarnation, Through: c.Origin.After}, c.Origin.Seq) {
		m.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
		return
	}
	if len(c.Subject) == 0 {
		m.entry.Result().Seq = m.index.Last()
	} else if err := m.writer.storeSourced(c, m.takeEra(c)); err != nil {
		m.entry.Reject(err)
		return
	}
	if len(c.Subject) > 0 || c.Origin.Time != 0 {
		m.noteSourceTime(c.Origin.Source, c.Origin.Time)
		m.sources.EnterEra(c.Origin.Source, c.Origin.Seq, c.Origin.Time, len(c.Subject) > 0)
	}
	m.sources.Advance(c.Origin.Source, c.Origin.Seq, c.Origin.Time, m.entry.Rules)
}

// RelayedTotal is the value of Nats-Counter-Sources in a CopySource command for a counter stream, if the origin is no counter and has only
// copied the total from one. The leader adds it, because it replaces the Nats-Stream-Source that shows this. It is never stored.
const RelayedTotal = "relayed"

// takeEra returns the era in which a counter stream counts the message of a CopySource command, and removes RelayedTotal from the command.
func (m *Machine) takeEra(c *command.Command) counter.Era {
	era := m.sources.EraOf(c.Origin.Source, c.Origin.Seq, c.Origin.Time)
	keepsEras := m.config.AllowMsgCounter && m.entry.Rules.Has(rules.CountersOutliveOrigins)
	if keepsEras && string(header.Get(c.Header, header.CounterSources)) == RelayedTotal {
		c.Header, era.Relayed = header.Delete(c.Header, header.CounterSources), true
	}
	return era
}

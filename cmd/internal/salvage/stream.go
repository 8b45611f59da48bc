package salvage

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"weir/cmd/internal/datadir"
	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/model/archive"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream"
)

// Stream is what could be saved of a stream.
type Stream struct {
	Found
	// State and Consumers begin its archive.
	State     archive.State
	Consumers []archive.Consumer
	// Saved are the sequences of its messages.
	Saved seqset.Set
	// Exact says that the stream's last state is known. Otherwise the latest removals and acknowledgements may be undone.
	Exact bool
	// Gaps are the sequences that are lost. Unless Exact, they include those of removed messages.
	Gaps []Range
	// Unlisted are saved messages of which no intact record says whether they were removed.
	Unlisted []Range
	// Renumbered are saved messages whose own sequences are not known.
	Renumbered []Range

	blocks *blocks
	logged logged
	sizeOf func(subject, header, payload int) uint64
}

// logged has the messages that replays have stored, by sequence.
type logged map[uint64]msgstore.Msg

func (l logged) observe(e *effect.Effect) {
	if e.Kind == effect.Store {
		l[e.Seq] = msgstore.Msg{
			Seq: e.Seq, Time: e.Time, Subject: bytes.Clone(e.Subject), Header: bytes.Clone(e.Header), Payload: bytes.Clone(e.Payload),
		}
	}
}

// Salvage reads all files of a stream.
func (d *Directory) Salvage(f *Found) (*Stream, error) {
	r, err := d.recordsOf(f.Group)
	if err != nil {
		return nil, err
	}
	s := &Stream{Found: *f, logged: logged{}}
	m := s.replay(r)
	s.Exact, s.sizeOf = r.endAt(m.Applied()), m.Size
	if d.catalog.ByGroup(f.Group) == nil && m.Applied() >= r.newest.Index && m.Name() == s.Config.Name {
		s.Config = m.Config() // the log may have updated it
	}

	accept := func(found *msgstore.Msg) bool {
		if found.Seq > m.LastSeq() {
			return !s.Exact
		}
		want, live := m.Get(found.Seq)
		return live && want.Time == found.Time && want.Subject == string(found.Subject)
	}
	if s.blocks, err = scanBlocks(d.fs, r, accept); err != nil {
		return nil, err
	}
	if s.replayable && s.blocks.found.Len() < m.State().Msgs {
		s.replayCovered(r)
	}
	maps.DeleteFunc(s.logged, func(_ uint64, found msgstore.Msg) bool { return !accept(&found) })

	s.Saved = s.blocks.found.Clone()
	for seq := range s.logged {
		s.Saved.Add(seq)
	}
	s.describe(m, m.Consumers())
	if s.Exact {
		s.findLost(m)
	} else {
		s.estimate(r, m)
	}
	s.finish()
	return s, nil
}

// replay returns the newest state that follows from intact records alone.
func (s *Stream) replay(r *records) *stream.Machine {
	m := stream.New(s.initial)
	if r.whole.Index == 0 && !s.replayable {
		return m
	}
	if err := datadir.Replay(m, &r.whole, r.consecutive(r.whole.Index), s.logged.observe); err != nil {
		s.Notes = append(s.Notes, err.Error())
		return stream.New(s.initial)
	}
	return m
}

// replayCovered looks for the messages of damaged blocks in the entries that the checkpoint covers, if the log still begins with the first.
func (s *Stream) replayCovered(r *records) {
	covered := logged{}
	entries := r.consecutive(0)
	entries = entries[:min(uint64(len(entries)), r.whole.Index)]
	if datadir.Replay(stream.New(s.initial), new(checkpoint.State), entries, covered.observe) == nil {
		maps.Copy(covered, s.logged)
		s.logged = covered
	}
}

// describe takes over the state of a machine. What the machine lacks stays as it was.
func (s *Stream) describe(m *stream.Machine, consumers []*consumer.State) {
	if state := m.State(); state.LastSeq >= s.State.LastSeq {
		s.State.StreamState = state
		s.State.Time, s.State.SequenceFloor = m.LastTime(), m.SequenceFloor()
		s.State.FinishedJobs = m.FinishedJobs()
	}
	if sessions := m.MQTT(); sessions != nil {
		capture, _ := sessions.Capture()
		s.State.MQTT = capture.Archive()
	}
	s.notePositions(m)
	if s.Exact {
		s.State.SourceHistories = m.SourceHistories()
	}

	byName := map[string]archive.Consumer{}
	for _, c := range s.Consumers {
		byName[c.Name] = c
	}
	for _, c := range consumers {
		if c.Config().Direct { // as in any backup: nats-server refuses it, and its mirror or source creates a new one
			continue
		}
		byName[c.Name()] = archive.Consumer{Name: c.Name(), Config: archive.FitReplicas(c.Config(), s.Config), Progress: c.SettledProgress()}
	}
	s.Consumers = nil
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s.Consumers = append(s.Consumers, byName[name])
	}
}

// notePositions keeps the furthest position in each source. Without one, a restored stream would copy again what it has removed.
func (s *Stream) notePositions(m *stream.Machine) {
	seqs, times := m.SourcePositions()
	if !s.Exact {
		maps.DeleteFunc(seqs, func(_ string, seq uint64) bool { return seq == 0 })
	}

	for name, seq := range s.State.SourceSeqs {
		if seq > seqs[name] {
			seqs[name], times[name] = seq, s.State.SourceTimes[name]
		}
	}
	s.State.SourceSeqs, s.State.SourceTimes = seqs, times
}

func (s *Stream) findLost(m *stream.Machine) {
	var lost seqset.Set
	for _, hole := range holes(&s.Saved, s.State.FirstSeq, s.State.LastSeq) {
		for next, ok := m.NextBySubject(">", hole.First); ok && next.Seq <= hole.Last; next, ok = m.NextBySubject(">", next.Seq+1) {
			lost.Add(next.Seq)
		}
	}
	s.Gaps = rangesOf(&lost)
}

// estimate adds what the records behind the damage tell to the state m from before it.
func (s *Stream) estimate(r *records, m *stream.Machine) {
	if max(r.newest.Index, r.log.Compact) > m.Applied() || m.Applied() == 0 {
		if newest, consumers, err := stream.Salvage(s.initial, r.sections); err != nil {
			s.Notes = append(s.Notes, err.Error())
		} else {
			s.describe(newest, consumers)
		}
	}

	s.Saved.Subtract(&s.blocks.removed)
	s.Saved.RemoveRange(0, max(s.State.FirstSeq, 1)-1)
	s.State.LastSeq = max(s.State.LastSeq, s.blocks.last)
	for _, c := range s.Consumers {
		s.State.LastSeq = max(s.State.LastSeq, c.Progress.Delivered.Stream)
	}
	s.Gaps = holes(&s.Saved, s.State.FirstSeq, s.State.LastSeq)

	unlisted := s.Saved.Clone()
	unlisted.Subtract(&s.blocks.listed)
	unlisted.RemoveRange(0, m.LastSeq())
	s.Unlisted = rangesOf(&unlisted)

	s.appendStranded(r.after(max(m.Applied(), r.newest.Index)))
}

// appendStranded adds the messages that only entries behind a gap in the log have. An empty stream with the same configuration applies these
// entries, so that transforms, duplicates and limits on size have their effect.
func (s *Stream) appendStranded(entries []wal.Entry) {
	known := max(s.blocks.lastTime, s.State.Time)
	var stranded []wal.Entry
	for _, e := range entries {
		if batch, err := command.Read(e.Data); e.Type == 0 && err == nil && batch.Time() > known {
			stranded = append(stranded, wal.Entry{Index: uint64(len(stranded)) + 1, Data: e.Data})
		}
	}
	if len(stranded) == 0 {
		return
	}

	// Totals would begin at zero, and the sequences of a mirror are those of its origin.
	needsHistory := s.Config.AllowMsgCounter || s.Config.Mirror != nil
	options := s.initial
	options.Config, options.Version = new(*s.Config), rules.Latest
	options.Config.Retention = jsapi.LimitsRetention // there are no consumers to show interest
	found, refused := logged{}, 0
	observe := func(e *effect.Effect) {
		found.observe(e)
		if e.Kind == effect.Result && e.Err != nil {
			refused++
		}
	}
	if needsHistory || datadir.Replay(stream.New(options), new(checkpoint.State), stranded, observe) != nil {
		s.Notes = append(s.Notes, fmt.Sprintf("%d entries of the log are left out, since they depend on lost ones", len(stranded)))
		return
	}
	if refused > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("%d requests in the log depend on lost state and are left out, such as conditional publishes", refused))
	}

	var added seqset.Set
	for _, seq := range slices.Sorted(maps.Keys(found)) {
		m := found[seq]
		s.State.LastSeq++
		m.Seq = s.State.LastSeq
		s.logged[m.Seq] = m
		added.Add(m.Seq)
	}
	s.Saved.Unite(&added)
	s.Renumbered = rangesOf(&added)
}

// finish makes the state agree with the messages that were saved.
func (s *Stream) finish() {
	s.State.Msgs, s.State.Consumers = s.Saved.Len(), len(s.Consumers)
	if first, ok := s.Saved.First(); ok {
		s.State.FirstSeq = first
	} else if s.State.LastSeq > 0 {
		s.State.FirstSeq = s.State.LastSeq + 1
	}
	s.Config = s.Config.Released()
	if s.Config.Restoring() {
		s.Config = s.Config.Restored()
		s.Notes = append(s.Notes, "the stream was being restored, and may never have been complete")
	}
}

// Messages passes the saved messages to visit in ascending order, until that returns an error.
func (s *Stream) Messages(visit func(*archive.Message) error) error {
	read := s.blocks.cursor()
	var message archive.Message
	for seq, ok := s.Saved.First(); ok; seq, ok = s.Saved.Next(seq + 1) {
		m, inLog := s.logged[seq]
		if !inLog {
			var err error
			if m, err = read(seq); err != nil {
				return err
			}
		}

		message = archive.Message(m)
		if err := visit(&message); err != nil {
			return err
		}
	}
	return nil
}

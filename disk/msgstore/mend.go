package msgstore

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"weir/disk/record"
)

// Two replicas can have different damage in the same block, so that neither file can replace the other. The receiver of a damaged block
// therefore fills its gaps with messages of its own. It goes by sequences, since each replica cuts, compacts and seals its blocks in its own
// way. Only the received file is written, so a failure loses nothing.

const (
	// sectorBytes is the unit in which a disk fails to read.
	sectorBytes = 512
	// badSectors is after how many of them the rest of a read is given up, because a disk can take long over each.
	badSectors = 64
)

// ReadWhatIsLeft is like ReadRange, but if the error wraps ErrCorrupt, p has the sectors that could be read, and zeros for the others.
func (f *Files) ReadWhatIsLeft(id BlockID, offset int64, p []byte) error {
	err := f.ReadRange(id, offset, p)
	if !errors.Is(err, ErrCorrupt) {
		return err
	}

	failures := 0
	for sector := range slices.Chunk(p, sectorBytes) {
		clear(sector) // first, so that the end of a file without its footer stays
		if failures < badSectors && f.ReadRange(id, offset, sector) != nil {
			failures++
		}
		offset += sectorBytes
	}
	return err
}

// Mend rebuilds the damaged parts of a received block from the intact messages of the replica's own files, and reports whether it then
// Suits its state. section returns the section of an own block in the replica's checkpoint, or nil. Compressed payloads are
// rebuilt only if encoder is the one that has written them.
func (f *Files) Mend(s *BlockState, own *Files, section func(BlockID) []byte, encoder Encoder) (whole bool, err error) {
	if s.old() || s.Size < blockHeaderBytes {
		return false, nil // without seals, the end of a gap cannot be found safely
	}
	m := mending{state: s, file: make([]byte, s.Length()), spares: map[uint64]Msg{}, encoder: encoder}
	if err := f.ReadRange(s.ID, 0, m.file); err != nil {
		return false, err
	}

	// Either secret can be the right one; see loadTable.
	for _, secret := range [...]record.Secret{record.Secret(m.file[blockHeaderBytes-len(s.secret):]), s.secret} {
		m.form = formOf(secret, f.group, s.ID)
		if m.form.old {
			continue
		}
		m.intact.collect(m.file[:s.Size], s.ID, m.form)
		if _, err := m.form.decodeFooter(m.file[s.Size:], &s.Outline); err == nil || len(m.intact.Messages) > 0 {
			break
		}
	}
	if err := own.salvageRange(s.First, s.Last, section, m.addSpares); err != nil {
		return false, err
	}

	m.fillGaps()
	copy(m.file, appendBlockHeader(nil, f.group, s.ID, m.form))
	if t, err := m.form.scanBlock(m.file[:s.Size], &s.Outline); err == nil && s.Sealed {
		copy(m.file[s.Size:], m.form.appendFooter(nil, s.ID, s.Size, &t))
	}

	if err := errors.Join(f.Write([]BlockWrite{{Block: s.ID, Bytes: m.file}}), f.Sync()); err != nil {
		return false, err
	}
	// This replica may never apply the entry that has erased a message, so it must not put one back.
	if erased, _ := f.HasErased(s); !erased {
		return false, nil
	}
	whole, _, err = f.Suits(s, true)
	return whole, err
}

// salvageRange visits the intact messages of each block that may have some in [first, last], oldest block first.
func (f *Files) salvageRange(first, last uint64, section func(BlockID) []byte, visit func([]Msg)) error {
	ids, err := f.List()
	for _, id := range ids {
		known := section(id)
		s, unknown := decodeBlockState(StateSection{ID: uint64(id), Data: known})
		if elsewhere := s.First > last || s.Sealed && s.Last < first; unknown == nil && elsewhere {
			continue
		}

		// What cannot be read here leaves a gap open, and that is what the caller reports.
		file, err := f.file(id)
		if err != nil {
			continue
		}
		size, _ := file.Size()
		data := make([]byte, size)
		_ = f.ReadWhatIsLeft(id, 0, data)
		visit(Salvage(data, f.group, id, known).Messages)
	}
	return err
}

// mending is a received block in memory.
type mending struct {
	state   *BlockState
	file    []byte
	form    *form
	encoder Encoder
	intact  Salvaged
	spares  map[uint64]Msg // the replica's own copies, by sequence
	// related is set once a message is known that both replicas have. A mirror can use sequences again, so these alone prove nothing.
	related bool
}

// addSpares takes the messages of an own block, unless one contradicts the received block.
func (m *mending) addSpares(own []Msg) {
	theirs, shared := m.intact.Messages, false
	for _, spare := range own {
		for len(theirs) > 0 && theirs[0].Seq < spare.Seq {
			theirs = theirs[1:]
		}
		if len(theirs) > 0 && theirs[0].Seq == spare.Seq {
			if theirs[0].Time != spare.Time {
				return
			}
			shared = true
		}
	}

	m.related = m.related || shared
	for _, spare := range own {
		if m.state.First <= spare.Seq && spare.Seq <= m.state.Last {
			m.spares[spare.Seq] = spare
		}
	}
}

// gap is a damaged range [at, end) of a block, which held messages from the sequences [first, next).
type gap struct {
	at, end     int
	first, next uint64
}

// gaps returns each damaged message or run by the footer. Without one it returns the ranges between the intact ones.
func (m *mending) gaps() (gaps []gap) {
	s, body := m.state, m.file[:m.state.Size]
	if t, err := m.form.decodeFooter(m.file[s.Size:], &s.Outline); err == nil {
		for i, place := range t.places {
			if place == 0 || m.form.checkMessage(body[place:], s.ID, int(place)) == nil {
				continue
			}
			g := gap{at: int(place), end: int(place) + t.sizeAt(i, s.Size), first: t.seqAt(i), next: t.seqAt(i) + 1}
			if s.Packed {
				g.next = s.Last + 1
			}
			if s.Packed && i+1 < t.count() {
				g.next = t.seqAt(i + 1)
			}
			gaps = append(gaps, g)
		}
		return gaps
	}

	at, first := blockHeaderBytes, s.First
	for offset, frame := range m.form.intactFrames(body, s.ID) {
		if offset > at {
			gaps = append(gaps, gap{at, offset, first, sequenceOf(frame)})
		}
		at = offset + len(frame)

		var found Salvaged
		found.addFrame(frame, m.form)
		for _, message := range found.Messages {
			first = message.Seq + 1
		}
	}
	return append(gaps, gap{at, s.Size, first, s.Last + 1})
}

// fillGaps fills each gap that the spares fit exactly. One that stays open does no harm if its messages were removed.
func (m *mending) fillGaps() {
	seqs := slices.Sorted(maps.Keys(m.spares))
	for _, g := range m.gaps() {
		from, _ := slices.BinarySearch(seqs, g.first)
		to, _ := slices.BinarySearch(seqs, g.next)
		if from >= to || m.fill(g, seqs[from:to]) || !m.state.Packed {
			continue
		}

		// The run may have been packed after some messages were removed, which this replica still has.
		live := m.state.liveSet(&table{first: m.state.First})
		m.fill(g, slices.DeleteFunc(slices.Clone(seqs[from:to]), func(seq uint64) bool { return !live.Contains(seq) }))
	}
}

// fill lays out spares in a gap, and reports whether they fit.
func (m *mending) fill(g gap, seqs []uint64) bool {
	damaged := m.file[g.at:g.end]
	for _, compress := range [...]bool{false, true} { // a block does not record the setting of its time
		rebuilt := m.layOut(g.at, seqs, compress)
		if len(seqs) == 0 || len(rebuilt) != len(damaged) {
			continue
		}

		sameChecksum, sameContents := bytes.Equal(rebuilt[:4], damaged[:4]), bytes.Equal(rebuilt[4:], damaged[4:])
		if m.related || sameChecksum || sameContents {
			copy(damaged, rebuilt)
			return true
		}
	}
	return false
}

// layOut returns spares as the block would hold them at an offset: one after the other, or as one run.
func (m *mending) layOut(offset int, seqs []uint64, compress bool) (out []byte) {
	var run runWriter
	l := layout{id: m.state.ID, form: m.form, checked: true, encoder: m.encoder}
	for _, seq := range seqs {
		spare, at := m.spares[seq], len(out)
		l.offset, l.compress = offset+at, compress && !spare.erased()
		out = appendMessage(out, l, &spare)
		if m.state.Packed {
			run.add(new(m.form.split(out[at:])))
		}
	}

	if run.count == 0 {
		return out
	}
	l.offset = offset
	return run.appendRun(nil, l)
}

package consumerset

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
	"weir/model/subject"
)

// Sections appends the IDs of the consumers' checkpoint sections in ascending order.
func (s *Set) Sections(dst []uint64) []uint64 {
	for _, m := range s.byID {
		dst = append(dst, section.Consumer|m.id)
	}
	return dst
}

// AppendHead appends the set's part of the head section.
func (s *Set) AppendHead(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, s.lastID), uint64(len(s.byID)))
}

// beginFlag is set in the first byte of a section if member.begunAt follows that byte, as a uvarint.
const beginFlag = 1 << 7

// AppendSection appends a consumer and reports whether it exists. The layout begins with one byte, which has the refiltered flag in its
// lowest bit, the lag above that, and beginFlag. It ends with the state.
func (s *Set) AppendSection(dst []byte, id uint64) ([]byte, bool) {
	m := s.find(id)
	if m == nil {
		return dst, false
	}
	dst = fields.AppendBool(dst, m.refiltered)
	dst[len(dst)-1] |= byte(m.lag) << 1
	if m.beginSaved {
		dst[len(dst)-1] |= beginFlag
		dst = binary.AppendUvarint(dst, m.begunAt)
	}
	return m.state.AppendState(dst), true
}

// Loader keeps the consumers' sections until the index is loaded. The zero value is ready to use.
type Loader struct {
	lastID, count uint64
	sections      []encoded
	orphans       orphans
}

type encoded struct {
	id   uint64
	data []byte
}

// decode returns the consumer as a member of s, without adding it.
func (c encoded) decode(s *Set) (*member, error) {
	r := fields.NewReader(c.data)
	flags := r.Byte()
	m := &member{set: s, id: c.id, refiltered: flags&1 != 0, lag: lag((flags &^ beginFlag) >> 1), beginSaved: flags&beginFlag != 0}
	if m.beginSaved {
		m.begunAt = r.Uvarint()
	}
	if r.Failed() {
		return nil, fmt.Errorf("%w: consumer %d ends before its state", section.ErrMalformed, c.id)
	}

	state, err := consumer.RestoreState(r.Rest(), m, s.options())
	if err != nil {
		return nil, fmt.Errorf("restore consumer %d: %w", c.id, err)
	}
	m.state, m.name = state, state.Name()
	return m, nil
}

// ReadHead decodes the output of AppendHead.
func (l *Loader) ReadHead(r *fields.Reader) { l.lastID, l.count = r.Uvarint(), r.Uvarint() }

// ReadSection copies the output of AppendSection.
func (l *Loader) ReadSection(r *fields.Reader, id uint64) {
	l.sections = append(l.sections, encoded{id, slices.Clone(r.Rest())})
}

// Finish decodes the consumers into the empty set s, whose index must be complete.
func (l *Loader) Finish(s *Set) error {
	s.lastID, s.orphans = l.lastID, l.orphans
	if uint64(len(l.sections)) != l.count {
		return fmt.Errorf("%w: %d consumers, the head has %d", section.ErrMalformed, len(l.sections), l.count)
	}
	if !s.Finished.allIn(s.index.Live()) {
		return fmt.Errorf("%w: a finished job is not stored", section.ErrMalformed)
	}
	var members []*member
	for _, c := range l.sections {
		m, err := c.decode(s)
		if err != nil {
			return err
		}
		state := m.state
		if state.ID() != c.id || c.id > s.lastID {
			return fmt.Errorf("%w: consumer %d is %d, of %d", section.ErrMalformed, c.id, state.ID(), s.lastID)
		}
		if slices.ContainsFunc(state.Filters(), func(f string) bool { return !subject.Valid(f) }) {
			return fmt.Errorf("%w: consumer %d has invalid filters", section.ErrMalformed, c.id)
		}
		if m.lag > lagPossible || m.lag != lagNone && state.Config().AckPolicy != jsapi.AckNone {
			return fmt.Errorf("%w: consumer %d has the flags %#x", section.ErrMalformed, c.id, c.data[0])
		}
		m.noteConfig(state.Config())
		m.view = s.Views.prepareFrom(state.Config().Selection(), state.LowestOwed())
		members = append(members, m)
	}
	s.Views.fillAll()
	for _, m := range members {
		if s.findName(m.name) != nil || s.find(m.id) != nil {
			return fmt.Errorf("%w: consumer %d has the name or the ID of another", section.ErrMalformed, m.id)
		}
		m.view.join(m)
		s.insert(m)
	}
	return nil
}

// Salvage decodes the consumers that it can, without adding them to s, whose index may be empty.
func (l *Loader) Salvage(s *Set) (states []*consumer.State) {
	for _, c := range l.sections {
		if m, err := c.decode(s); err == nil {
			states = append(states, m.state)
		}
	}
	return states
}

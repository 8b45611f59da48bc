// Package source tracks how far a stream has copied other streams: the origin of a mirror, or its sources.
//
// A position is replicated, and advances in the same log entry that stores the message. Each copy names the position that it
// continues, so one that is proposed twice, or by a deposed leader, is rejected. Nothing is copied twice or skipped.
package source

import (
	"encoding/binary"
	"slices"
	"strings"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

// Position is how far one origin has been copied.
type Position struct {
	// Incarnation identifies the origin among the streams that have had its name. It is 0 before copying starts.
	Incarnation uint64
	// Through is the origin's sequence up to which every wanted message has been copied.
	Through uint64
}

// CanSwitch reports whether a request to leave the incarnation previous and continue at next is valid and current.
func (p Position) CanSwitch(previous uint64, next Position) bool {
	return previous == p.Incarnation && next.Incarnation != 0 && next.Incarnation != previous && next.Through <= index.SeqMax
}

// CanAdvance reports whether a copy that continues the position from, up to seq, is valid and current.
func (p Position) CanAdvance(from Position, seq uint64) bool {
	return from == p && seq > from.Through && seq <= index.SeqMax
}

// Hash returns the position's contribution to a digest.
func (p Position) Hash() uint64 { return digest.Mix(p.Incarnation, p.Through) }

// Append appends the position to a checkpoint section.
func (p Position) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, p.Incarnation), p.Through)
}

// ReadPosition decodes the output of Position.Append.
func ReadPosition(r *fields.Reader) Position {
	return Position{Incarnation: r.Uvarint(), Through: r.Uvarint()}
}

// retiredMax bounds the sources that are remembered after their removal from the configuration. Such a source resumes at its old
// position if it is added again.
const retiredMax = 1024

type source struct {
	name string
	Position
	time int64 // see Sources.Time
	history
	eras eras
	// namesConsumer is set if a consumer of the user selects its messages.
	namesConsumer bool
}

func newSource(name string, p Position) source {
	return source{name: name, Position: p, namesConsumer: jsapi.IndexNameHasConsumer(name)}
}

func (s *source) hasEras() bool { return len(s.eras.roots) > 0 }

// origin returns the part of the name that all sources of one stream have in common.
func (s *source) origin() string { return s.name[:strings.IndexByte(s.name, ' ')+1] }

// Sources holds the position in each source of a stream. Sources are identified by jsapi.StreamSource.IndexName.
type Sources struct {
	list []source // oldest first
	// at holds the position of each name in list, plus dropped: the number of sources that were cut off its front since reindex.
	at      map[string]int
	dropped int
	dirty   *section.Dirty
}

// NewSources returns an empty set.
func NewSources(dirty *section.Dirty) Sources { return Sources{at: map[string]int{}, dirty: dirty} }

// Len returns the number of sources, including retired ones.
func (t *Sources) Len() int { return len(t.list) }

// Names returns the names of all sources, the oldest first.
func (t *Sources) Names() []string {
	names := make([]string, len(t.list))
	for i := range t.list {
		names[i] = t.list[i].name
	}
	return names
}

// Get returns the position in a source and whether the source is known.
func (t *Sources) Get(name []byte) (Position, bool) {
	if s := t.find(name); s != nil {
		return s.Position, true
	}
	return Position{}, false
}

// Switch moves a known source to another incarnation, which may have the messages of earlier ones up to the sequence shared.
func (t *Sources) Switch(name []byte, p Position, shared uint64) {
	s := t.find(name)
	s.Position = p
	s.lineage = ""
	s.shared, s.runFirst, s.returned = shared, 0, false
	t.dirty.Add(section.Sources)
}

// Advance moves a known source to the message with a sequence and a timestamp. With the time 0 it passes over all up to the sequence.
func (t *Sources) Advance(name []byte, seq uint64, time int64, version rules.Version) {
	s, m := t.find(name), point{seq, time}
	s.Through = seq
	t.dirty.Add(section.Sources)
	if time == 0 {
		s.runFirst = 0
		return
	}

	if seq <= s.shared && contradicts(s.spans, s.Incarnation, m) {
		knows := func(other source) bool {
			return other.origin() == s.origin() && explains(other.spans, s.spans, s.Incarnation, m)
		}
		if !version.Has(rules.RestoreKnownToOtherSources) || !slices.ContainsFunc(t.list, knows) {
			s.shared = 0
		}
	}
	s.take(s.Incarnation, m, s.namesConsumer)
}

// NothingCopied is the time of a source from which no message has been copied yet.
const NothingCopied = 1

// Time returns when the source stored the last message that was copied from it, in Unix nanoseconds, or 0 if that is not known. Unlike
// the incarnation, it keeps its meaning when either stream is restored from an archive.
func (t *Sources) Time(name []byte) int64 {
	if s := t.find(name); s != nil {
		return s.time
	}
	return 0
}

// SetTime changes the Time of a known source.
func (t *Sources) SetTime(name []byte, time int64) {
	t.find(name).time = time
	t.dirty.Add(section.Sources)
}

func (t *Sources) find(name []byte) *source {
	if i, known := t.at[string(name)]; known {
		return &t.list[i-t.dropped]
	}
	return nil
}

// reindex builds at from list.
func (t *Sources) reindex() {
	t.at, t.dropped = make(map[string]int, len(t.list)), 0
	for i, s := range slices.Backward(t.list) {
		t.at[s.name] = i
	}
}

// add appends a source that find has not found.
func (t *Sources) add(name string) {
	t.at[name] = t.dropped + len(t.list)
	t.list = append(t.list, newSource(name, Position{}))
}

// Configure adds the configured sources that are new, and drops the oldest retired ones beyond the bound.
func (t *Sources) Configure(configured []*jsapi.StreamSource) {
	names := make(map[string]bool, len(configured))
	for _, s := range configured {
		name := s.IndexName()
		names[name] = true
		if t.find([]byte(name)) == nil {
			t.add(name)
			t.dirty.Add(section.Sources)
		}
	}

	generation := uint64(1)
	for i := range t.list {
		generation = max(generation, t.list[i].added+1, t.list[i].retired+1)
	}
	for i := range t.list {
		if s := &t.list[i]; s.configure(names[s.name], generation) {
			t.dirty.Add(section.Sources)
		}
	}

	surplus := len(t.list) - len(names) - retiredMax
	t.list = slices.DeleteFunc(t.list, func(s source) bool {
		if surplus <= 0 || names[s.name] {
			return false
		}
		surplus--
		t.dirty.Add(section.Sources)
		return true
	})
	t.reindex()
}

// configuredMax exceeds the number of sources that any configuration can hold.
const configuredMax = 16 << 10

// Resume records that a restored archive holds a source's messages up to a sequence. The incarnation remains unknown, as the source
// may have been recreated since. An archive can name any number of sources, so the oldest are dropped beyond the bound.
func (t *Sources) Resume(name []byte, through uint64, version rules.Version) {
	most := retiredMax
	if version.Has(rules.RestoreKeepsAllSources) {
		most += configuredMax
	}
	s := t.find(name)
	if s == nil {
		t.add(string(name))
		if len(t.list) > most {
			delete(t.at, t.list[0].name)
			t.list = t.list[1:]
			t.dropped++
		}
		s = &t.list[len(t.list)-1]
	}
	s.Through = min(through, index.SeqMax)
	t.dirty.Add(section.Sources)
}

// Digest folds the positions into the hash h.
func (t *Sources) Digest(h uint64, version rules.Version) uint64 {
	for _, s := range t.list {
		h = digest.Mix(h, digest.Mix(digest.Text(s.name), s.Hash()))
		if s.time != 0 {
			h = digest.Mix(h, uint64(s.time))
		}
		if version.Has(rules.SourcesKeepHistory) {
			h = s.digest(h)
		}
		h = s.eras.digest(h)
	}
	return h
}

// AppendSection appends the checkpoint section and reports whether it exists. The layout is the count, each name and position,
// each time, each history and, if any source has eras, those of each. Before rules.SourcesKeepHistory it has no histories, and no times if
// all are 0.
func (t *Sources) AppendSection(dst []byte, version rules.Version) ([]byte, bool) {
	dst = binary.AppendUvarint(dst, uint64(len(t.list)))
	for _, s := range t.list {
		dst = s.Append(fields.AppendText(dst, s.name))
	}
	histories := version.Has(rules.SourcesKeepHistory)
	if histories || slices.ContainsFunc(t.list, func(s source) bool { return s.time != 0 }) {
		for _, s := range t.list {
			dst = binary.AppendVarint(dst, s.time)
		}
	}
	for i := 0; histories && i < len(t.list); i++ {
		dst = t.list[i].history.append(dst)
	}
	if slices.ContainsFunc(t.list, func(s source) bool { return s.hasEras() }) {
		for i := range t.list {
			dst = t.list[i].eras.append(dst)
		}
	}
	return dst, len(t.list) > 0
}

// ReadSection replaces the sources with the decoded output of AppendSection. Malformed input fails r.
func (t *Sources) ReadSection(r *fields.Reader) {
	t.list = nil
	for range r.Count() {
		t.list = append(t.list, newSource(string(r.Bytes()), ReadPosition(r)))
	}
	if r.Len() > 0 {
		for i := range t.list {
			t.list[i].time = r.Varint()
		}
	}
	if r.Len() > 0 {
		for i := range t.list {
			t.list[i].history = readHistory(r)
		}
	}
	if r.Len() > 0 {
		for i := range t.list {
			t.list[i].eras = readEras(r)
		}
	}
	t.reindex()
}

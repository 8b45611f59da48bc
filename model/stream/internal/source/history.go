package source

import (
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// A position says where a source goes on. It cannot say whether the stream has a message that is offered to another source, or by an origin
// that was restored. The history of a source can: it records what the source has taken, as ranges of sequences and timestamps.
//
// Before rules.SourcesKeepHistory a history is in no checkpoint or digest, so a replica knows only what it has applied since its start. No
// command's outcome depends on it; the leader reads it to decide what to propose.

const (
	// spansMax bounds the spans of a source. A new one begins with each incarnation, setback of the clock, and return to the configuration.
	spansMax = 64
	// exactSpansMax is the bound for a source that names a consumer, whose spans also end at each gap. It is twice the number of messages
	// that such a consumer leaves unacknowledged by default.
	exactSpansMax = 2048
)

// point is the sequence and the timestamp of a message in its origin.
type point struct {
	seq  uint64
	time int64
}

// span is a part of an origin in which timestamps do not decrease, and of which a source has taken all that it selects.
type span struct {
	incarnation uint64
	// first is zero in a span that stands for a past of which only the end is known. The source may have passed over some of that.
	first, last point
	// retired is the generation in which the source left the configuration after this span, or 0.
	retired uint64
}

func (s *span) vague() bool { return s.first.seq == 0 }

// covers reports whether a message fits into the span.
func (s *span) covers(m point) bool {
	switch m.seq {
	case s.first.seq:
		return m == s.first
	case s.last.seq:
		return m == s.last
	}
	return m.seq > s.first.seq && m.seq < s.last.seq && m.time >= s.first.time && m.time <= s.last.time
}

// fits reports whether a message lies before or within the span.
func (s *span) fits(m point) bool {
	return m.seq < s.first.seq && m.time <= s.first.time || s.covers(m)
}

// history is what one source has taken.
type history struct {
	spans []span // oldest first
	// runFirst is the sequence from which the source has taken all that it selects, up to its position. With 0, a new span begins.
	runFirst uint64
	// shared is the sequence up to which the present incarnation of the origin may have the messages of earlier ones.
	shared uint64
	// added and retired are the generations in which the source has entered and left the configuration. Each update is a generation.
	added, retired uint64
	// returned is set from when a retired source is added again until it moves.
	returned bool
	// lineage is that of the incarnation to which the position refers, or "".
	lineage Lineage
}

// take records that the source has stored a message, or found that the stream has it. With exact, no span has a gap.
func (h *history) take(incarnation uint64, m point, exact bool) {
	h.returned = false
	if h.runFirst == 0 || len(h.spans) == 0 {
		h.runFirst = m.seq
	} else if last := &h.spans[len(h.spans)-1].last; m.time >= last.time && (!exact || m.seq == last.seq+1) {
		*last = m
		return
	}

	switch {
	case exact && len(h.spans) >= exactSpansMax:
		h.spans = h.spans[1:]
	case !exact && len(h.spans) >= spansMax:
		h.spans = h.spans[1:]
		h.spans[0].first = point{}
	}
	h.spans = append(h.spans, span{incarnation: incarnation, first: m, last: m, retired: h.retired})
}

// contradicts reports whether a message shows that, from there on, an incarnation has none of the messages that spans record of others: it
// has the sequence of one of these, and not its timestamp.
func contradicts(spans []span, incarnation uint64, m point) bool {
	clashes := func(s span) bool { return s.incarnation != incarnation && m.seq <= s.last.seq }
	fits := func(s span) bool { return s.incarnation != incarnation && s.fits(m) }
	return slices.ContainsFunc(spans, clashes) && !slices.ContainsFunc(spans, fits)
}

// explains reports whether a message that contradicts a source's own spans fits those of another source, in an earlier incarnation that
// it has not ruled out.
func explains(others, own []span, incarnation uint64, m point) bool {
	return slices.ContainsFunc(others, func(other span) bool {
		rulesOut := func(s span) bool { return s.incarnation == other.incarnation && m.seq <= s.last.seq }
		return other.incarnation != incarnation && other.fits(m) && !slices.ContainsFunc(own, rulesOut)
	})
}

// configure records whether a generation of the configuration has the source, and reports whether that is a change.
func (h *history) configure(configured bool, generation uint64) (changed bool) {
	switch {
	case configured && h.retired != 0:
		h.added, h.retired, h.runFirst = generation, 0, 0
		h.returned = !slices.ContainsFunc(h.spans, func(s span) bool { return s.vague() })
	case configured && h.added == 0:
		h.added = generation
	case !configured && h.retired == 0:
		h.retired = generation
		for i := len(h.spans) - 1; i >= 0 && h.spans[i].retired == 0; i-- {
			h.spans[i].retired = generation
		}
	default:
		return false
	}
	return true
}

func (h *history) digest(sum uint64) uint64 {
	sum = digest.Mix(sum, digest.Mix(digest.Mix(h.runFirst, h.shared), digest.Mix(h.added, h.retired)))
	if h.lineage != "" {
		sum = digest.Mix(sum, digest.Text(string(h.lineage)))
	}
	if h.returned {
		sum = digest.Mix(sum, 1)
	}
	for _, s := range h.spans {
		ends := digest.Mix(digest.Mix(s.first.seq, uint64(s.first.time)), digest.Mix(s.last.seq, uint64(s.last.time)))
		sum = digest.Mix(sum, digest.Mix(ends, digest.Mix(s.incarnation, s.retired)))
	}
	return sum
}

func (h *history) append(dst []byte) []byte {
	dst = fields.AppendBool(dst, h.returned)
	for _, n := range []uint64{h.runFirst, h.shared, h.added, h.retired, uint64(len(h.spans))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, s := range h.spans {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, s.incarnation), s.retired)
		dst = binary.AppendVarint(binary.AppendUvarint(dst, s.first.seq), s.first.time)
		dst = binary.AppendVarint(binary.AppendUvarint(dst, s.last.seq-s.first.seq), s.last.time-s.first.time)
	}
	return fields.AppendText(dst, string(h.lineage))
}

func readHistory(r *fields.Reader) history {
	h := history{returned: r.Bool(), runFirst: r.Uvarint(), shared: r.Uvarint(), added: r.Uvarint(), retired: r.Uvarint()}
	count := r.Count()
	if count > exactSpansMax {
		r.Fail()
		return history{}
	}

	for range count {
		s := span{incarnation: r.Uvarint(), retired: r.Uvarint(), first: point{r.Uvarint(), r.Varint()}}
		s.last = point{s.first.seq + r.Uvarint(), s.first.time + r.Varint()}
		h.spans = append(h.spans, s)
	}
	h.lineage = ParseLineage(string(r.Bytes()))
	return h
}

// assumeHistory gives a source the history that follows from its position alone.
func (s *source) assumeHistory() {
	s.history = history{spans: s.spans[:0]}
	if s.Through > 0 && s.time != NothingCopied {
		s.spans = append(s.spans, span{incarnation: s.Incarnation, last: point{s.Through, s.time}})
	}
}

// BeginHistories replaces the histories by ones on which all replicas agree, when rules.SourcesKeepHistory comes into force.
func (t *Sources) BeginHistories(configured []*jsapi.StreamSource) {
	names := make(map[string]bool, len(configured))
	for _, s := range configured {
		names[s.IndexName()] = true
	}

	for i := range t.list {
		s := &t.list[i]
		s.assumeHistory()
		s.configure(names[s.name], 1)
		t.dirty.Add(section.Sources)
	}
}

// AppendHistory appends the history of a known source, for an archive. Its eras follow if it has any.
func (t *Sources) AppendHistory(dst, name []byte) []byte {
	s := t.find(name)
	dst = s.history.append(dst)
	if s.hasEras() {
		dst = s.eras.append(dst)
	}
	return dst
}

// ResumeHistory follows Resume and SetTime with the output of AppendHistory. If that is missing or malformed, the position stands in.
func (t *Sources) ResumeHistory(name, encoded []byte, version rules.Version) {
	s, r := t.find(name), fields.NewReader(encoded)
	h, e := readHistory(&r), eras{}
	if r.Len() > 0 && version.Has(rules.CountersOutliveOrigins) {
		e = readEras(&r)
	}
	if r.Done() {
		s.history, s.eras = h, e
		s.runFirst = 0
		return
	}
	s.assumeHistory()
}

// Run is the part of an origin of which a source has lately taken all that it selects.
type Run struct {
	// First is the first sequence, and the position the last. It is 0 if the source has taken nothing since it began or returned.
	First uint64
	// Returned is set if the source was added again and has not moved since, and its history tells exactly what it has taken.
	Returned bool
}

// Run returns the run of a source.
func (t *Sources) Run(name []byte) Run {
	if s := t.find(name); s != nil {
		return Run{First: s.runFirst, Returned: s.returned}
	}
	return Run{}
}

// Span is a part of an origin of which a source has taken all that its filters select.
type Span struct {
	// Source is the index name of the source.
	Source      string
	Incarnation uint64
	// First and Last are the sequences of its first and last message, and FirstTime and LastTime their timestamps.
	First, Last         uint64
	FirstTime, LastTime int64
}

// Spans returns those of one source.
func (t *Sources) Spans(name []byte) (all []Span) {
	source := t.find(name)
	if source == nil || source.namesConsumer {
		return nil
	}
	for _, s := range source.spans {
		if !s.vague() {
			all = append(all, Span{source.name, s.incarnation, s.first.seq, s.last.seq, s.first.time, s.last.time})
		}
	}
	return all
}

// Finished returns the spans other than those in the runs of configured sources, those of the newest source first.
func (t *Sources) Finished() (all []Span) {
	for i := len(t.list) - 1; i >= 0; i-- {
		source := &t.list[i]
		for _, s := range slices.Backward(source.spans) {
			running := s.retired == 0 && source.runFirst != 0 && s.first.seq >= source.runFirst
			if !running && !s.vague() && !source.namesConsumer {
				all = append(all, Span{source.name, s.incarnation, s.first.seq, s.last.seq, s.first.time, s.last.time})
			}
		}
	}
	return all
}

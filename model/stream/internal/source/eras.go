package source

import (
	"cmp"
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// A counter stream keeps the last total of each origin, and adds the difference when the next one arrives. That is right as long as the
// origin goes on with the same counts, as it does after a restore, or as a mirror that was made again. But an origin that is created anew
// counts from zero, and its first total would take back all that its predecessor has counted.
//
// So a source of a counter stream numbers the origins that have counted from zero, and the counter keeps a total for each of these eras:
//
//	the origin                             era  its total  the counter
//	A counts                               0    2000       2000
//	loses its disk, and B counts           1    10         2010
//	is restored from a backup of A, as C   0    2005       2015
//
// Lineages tell these cases apart. An origin whose lineage tells nothing stays in the era of its predecessor unless its first message
// shows that it is new, because each restore would otherwise double its total.

// erasMax bounds the eras that a source can return to. What older ones have counted stays in the counter.
const erasMax = 8

// eras is the state of one source. It is the zero value until the source leaves an incarnation from which it has copied.
type eras struct {
	// roots has, for each era from oldest on, the root of its origin's lineage, or "" if that is not known.
	roots []string
	// oldest <= current < oldest+len(roots), unless roots is empty.
	oldest, current uint64
	// leftAt is the timestamp of the last message that was copied from the previous incarnation. It is 0 once the first message of the
	// present one has decided its era.
	leftAt int64
}

func (e *eras) count() uint64 { return e.oldest + uint64(len(e.roots)) }

// root returns the identity of the stream that began the counts of the lineage. It is "" if that is not known, as it is for a mirror.
func (l Lineage) root() string {
	if all := l.parse(); complete(all) && !l.isMirror() {
		return all[len(all)-1].identity
	}
	return ""
}

// erasOnLeaving returns the eras of a source that stops following its incarnation. The result shares no memory with the source.
func (s *source) erasOnLeaving() eras {
	e := s.eras
	e.roots = slices.Clone(e.roots)
	if s.time <= NothingCopied || e.leftAt != 0 {
		return e // nothing has come from this incarnation
	}

	if len(e.roots) == 0 {
		e.roots = []string{""}
	}
	e.roots[e.current-e.oldest] = cmp.Or(e.roots[e.current-e.oldest], s.lineage.root())
	e.leftAt = s.time
	return e
}

// LeaveEra precedes the Switch of a source in a counter stream.
func (t *Sources) LeaveEra(name []byte) {
	own := t.find(name)
	own.eras = own.erasOnLeaving()

	// Counters name an origin without the filters of its source. So a source that replaces another has to go on with its eras.
	var best eras
	var bestName string
	for i := range t.list {
		s := &t.list[i]
		if s.origin() != own.origin() {
			continue
		}
		e := s.erasOnLeaving()
		if cmp.Or(cmp.Compare(e.count(), best.count()), cmp.Compare(e.leftAt, best.leftAt), cmp.Compare(s.name, bestName)) > 0 {
			best, bestName = e, s.name
		}
	}
	if best.count() > own.eras.count() {
		own.eras = best
	}
	t.dirty.Add(section.Sources)
}

// erasAt returns the eras of a source once it has taken a message. isNew is false for a message that the stream has already.
func (t *Sources) erasAt(s *source, m point, isNew bool) eras {
	e := s.eras
	if e.leftAt == 0 {
		return e
	}

	root := s.lineage.root()
	known := slices.Index(e.roots, root)
	// A stream that was a mirror until its promotion has a lineage of its own too, but brings the old messages with their timestamps.
	unrelated := root != "" && root == s.lineage.Identity() && e.roots[e.current-e.oldest] != "" && !t.amongEarlier(s, m)
	// Without lineages, only the origin's very first message shows that it has no past.
	beginsLater := m.seq == 1 && m.time > e.leftAt

	e.roots, e.leftAt = slices.Clone(e.roots), 0
	switch {
	case root != "" && known >= 0:
		e.current = e.oldest + uint64(known)
	case isNew && (unrelated || beginsLater):
		e.current, e.roots = e.count(), append(e.roots, root)
		if len(e.roots) > erasMax {
			e.oldest, e.roots = e.oldest+1, e.roots[1:]
		}
	case root != "":
		e.roots[e.current-e.oldest] = root
	}
	return e
}

// amongEarlier reports whether a message lies, by its sequence and its timestamp, among those that the sources of an origin have taken from
// other incarnations than the one that a source follows. The first message of a new stream does not, whatever its clock says.
func (t *Sources) amongEarlier(own *source, m point) bool {
	precedes := func(a, b point) bool { return a == b || a.seq < b.seq && a.time <= b.time }
	before, after := false, false
	for i := range t.list {
		for _, s := range t.list[i].spans {
			if s.incarnation != own.Incarnation && t.list[i].origin() == own.origin() {
				before, after = before || precedes(s.first, m), after || precedes(m, s.last)
			}
		}
	}
	return before && after
}

// EraOf returns the era in which a counter stream counts the next message of a known source, which has a sequence and a timestamp.
func (t *Sources) EraOf(name []byte, seq uint64, time int64) counter.Era {
	e := t.erasAt(t.find(name), point{seq, time}, true)
	return counter.Era{Current: e.current, Oldest: e.oldest}
}

// EnterEra records that a known source has taken a message. isNew is false if the stream had it already.
func (t *Sources) EnterEra(name []byte, seq uint64, time int64, isNew bool) {
	if s := t.find(name); s.eras.leftAt != 0 {
		s.eras = t.erasAt(s, point{seq, time}, isNew)
		t.dirty.Add(section.Sources)
	}
}

// digest folds the eras into a hash. The zero value leaves it as it is.
func (e *eras) digest(sum uint64) uint64 {
	if len(e.roots) == 0 {
		return sum
	}
	for _, root := range e.roots {
		sum = digest.Mix(sum, digest.Text(root))
	}
	return digest.Mix(sum, digest.Mix(digest.Mix(e.oldest, e.current), uint64(e.leftAt)))
}

func (e *eras) append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(dst, e.oldest), e.current), e.leftAt)
	dst = binary.AppendUvarint(dst, uint64(len(e.roots)))
	for _, root := range e.roots {
		dst = fields.AppendText(dst, root)
	}
	return dst
}

// readEras decodes the output of append. Malformed input fails r.
func readEras(r *fields.Reader) eras {
	e := eras{oldest: r.Uvarint(), current: r.Uvarint(), leftAt: r.Varint()}
	for range r.Count() {
		e.roots = append(e.roots, string(r.Bytes()))
	}

	isZero := len(e.roots) == 0 && e.oldest == 0 && e.current == 0 && e.leftAt == 0
	inRange := e.oldest <= e.current && e.current < e.count() && e.current < 1<<32 && len(e.roots) <= erasMax
	if !isZero && !inRange {
		r.Fail()
		return eras{}
	}
	return e
}

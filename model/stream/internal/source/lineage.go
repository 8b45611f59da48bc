package source

import (
	"slices"
	"strconv"
	"strings"

	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

// Lineage names the incarnations whose messages a stream has, each by its identity and the last sequence that the stream shares with it.
// "B:90,A:40" is the stream B at sequence 90, which was restored from a backup of A at sequence 40. The text is the same in archives,
// headers and frames. One that is malformed counts as empty, which means that nothing is known.
type Lineage string

// Unnamed stands, as the last identity of a lineage, for ancestors that are not known.
const Unnamed = "?"

const (
	// ancestorsMax bounds the members of a lineage. Older ones become Unnamed.
	ancestorsMax = 16
	// identityBytes is the length of an identity.
	identityBytes = 8
	// mirrorMark follows the members in the lineage of a mirror, and precedes a hash of what it selects.
	mirrorMark = ";"
	hashBytes  = 16
)

type ancestor struct {
	identity string
	last     uint64
}

// parse returns the members, the newest first, or nil if the text is malformed.
func (l Lineage) parse() (all []ancestor) {
	unprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	members, hash, _ := strings.Cut(string(l), mirrorMark)
	if len(hash) > hashBytes || strings.ContainsFunc(hash, unprintable) {
		return nil
	}

	for member := range strings.SplitSeq(members, ",") {
		identity, number, _ := strings.Cut(member, ":")
		named := len(identity) == identityBytes && !strings.ContainsFunc(identity, unprintable)
		last, err := strconv.ParseUint(number, 10, 64)
		canonical := err == nil && number == strconv.FormatUint(last, 10)
		if !canonical || !named && identity != Unnamed || len(all) == ancestorsMax {
			return nil
		}

		if len(all) > 0 {
			last = min(last, all[len(all)-1].last)
		}
		all = append(all, ancestor{identity, last})
	}
	return all
}

// Identity returns that of the stream itself, or "" if it is not known.
func (l Lineage) Identity() string {
	if all := l.parse(); all != nil && all[0].identity != Unnamed {
		return all[0].identity
	}
	return ""
}

// ParseLineage returns the lineage in untrusted text, or "".
func ParseLineage(text string) Lineage {
	if Lineage(text).Identity() == "" {
		return ""
	}
	return Lineage(text)
}

// Extend returns the lineage of an incarnation that has begun with the messages of l, and goes on to the sequence last.
func (l Lineage) Extend(identity string, last uint64) Lineage {
	all := append([]ancestor{{identity, last}}, l.parse()...)
	if len(all) > ancestorsMax {
		all = all[:ancestorsMax]
		all[ancestorsMax-1].identity = Unnamed
	}
	return format(all)
}

// Through returns the lineage of the messages up to a sequence.
func (l Lineage) Through(last uint64) Lineage {
	all := l.parse()
	for i := range all {
		all[i].last = min(all[i].last, last)
	}
	return format(all)
}

func format(all []ancestor) Lineage {
	assert.True(len(all) <= ancestorsMax, "a lineage is short enough to be read back", uint64(len(all)))
	members := make([]string, len(all))
	for i, a := range all {
		members[i] = a.identity + ":" + strconv.FormatUint(a.last, 10)
	}
	return Lineage(strings.Join(members, ","))
}

// OfMirror marks the lineage as that of a mirror, whose origin and filters have the given index name.
func (l Lineage) OfMirror(name string) Lineage {
	return l + mirrorMark + Lineage(strconv.FormatUint(digest.Text(name), 16))
}

// MirrorsLike reports whether two streams are mirrors with the same origin and filters. They can have the same messages without being related.
func (l Lineage) MirrorsLike(other Lineage) bool {
	_, hash, mirrors := strings.Cut(string(l), mirrorMark)
	return mirrors && strings.HasSuffix(string(other), mirrorMark+hash)
}

// Common returns the sequence up to which a stream has the same messages as the one that a copy has followed up to held. If known is false,
// only timestamps can tell.
func (l Lineage) Common(followed Lineage, held uint64) (through uint64, known bool) {
	ours, theirs := l.parse(), followed.parse()
	// A power cut or an old volume can make a stream use sequences again under one identity.
	if ours == nil || theirs == nil || held == 0 || ours[0].identity == theirs[0].identity {
		return 0, false
	}

	if last, related := fork(ours, theirs); related {
		// A restored mirror copies the messages that its backup lacks again, under the same sequences.
		through = min(last, held)
		return through, through == held || !l.isMirror()
	}

	return 0, complete(ours) && complete(theirs)
}

// complete reports whether a lineage names all ancestors.
func complete(all []ancestor) bool { return len(all) > 0 && all[len(all)-1].identity != Unnamed }

func (l Lineage) isMirror() bool { return strings.Contains(string(l), mirrorMark) }

// fork returns the last sequence that two streams have from their newest common ancestor, or false if they name none.
func fork(ours, theirs []ancestor) (last uint64, related bool) {
	for _, a := range ours {
		for _, b := range theirs {
			if a.identity == b.identity && a.identity != Unnamed {
				return min(a.last, b.last), true
			}
		}
	}
	return 0, false
}

// BoundShared lowers shared, the end of the archive that a source's origin was restored from, to the last sequence under which that origin
// can have a message that was taken from another incarnation. The two differ if the archive is of a stream that was itself restored from
// an older backup, or of another mirror than the one that was copied.
func (t *Sources) BoundShared(name []byte, origin Lineage, shared uint64) uint64 {
	own, ancestors := t.find(name), origin.parse()
	if own == nil || shared == 0 {
		return shared
	}

	highest, bounded := uint64(0), false
	for i := range t.list {
		s := &t.list[i]
		// Sources side by side copy for themselves.
		matters := s == own || slices.ContainsFunc(s.spans, own.inherits)
		if len(s.spans) == 0 || !matters || s.origin() != own.origin() {
			continue
		}

		followed := s.lineage.parse()
		last, related := fork(ancestors, followed)
		unrelated := !related && complete(ancestors) && complete(followed)
		forked := related && !origin.isMirror() && !s.lineage.isMirror()
		// Another mirror, promoted or not, can have messages in the gaps of the first, where their timestamps fit. It may have other
		// filters, or the first may have removed messages before the source got them.
		anotherMirror := unrelated && s.lineage.isMirror()

		unexplained := s.spans
		switch {
		case anotherMirror && origin.MirrorsLike(s.lineage):
			// The earlier spans may be of the first mirror too, from before a restore.
			unexplained, bounded = nil, true
		case forked, anotherMirror:
			unexplained = s.earlierSpans()
			highest, bounded = max(highest, last), true
		}
		for _, span := range unexplained {
			highest = max(highest, span.last.seq)
		}
	}
	if !bounded {
		return shared
	}
	return min(shared, highest)
}

// BoundByFollowed lowers shared if the whole archive is of the incarnation in which the source has its position. The restored origin then has
// no more of the messages of earlier ones than that had.
func (t *Sources) BoundByFollowed(name []byte, origin Lineage, shared uint64) uint64 {
	own := t.find(name)
	if own == nil || own.returned { // others may have copied later incarnations while it was removed
		return shared
	}
	if last, related := fork(origin.parse(), own.lineage.parse()); !related || last < shared {
		return shared
	}

	highest := max(own.shared, own.Through)
	for i := range t.list {
		s := &t.list[i]
		for _, span := range s.spans {
			if span.incarnation == own.Incarnation && (s == own || own.inherits(span)) {
				highest = max(highest, span.last.seq)
			}
		}
	}
	return min(shared, highest)
}

// earlierSpans returns the spans that do not lead up to the position, and of which the lineage so says nothing. The incarnation alone does
// not tell: a restored source knows none, and another cluster uses the same numbers.
func (s *source) earlierSpans() []span {
	n := len(s.spans) - 1
	if n < 0 {
		return nil
	}

	// A restored source of a mirror gives up its position while it waits for a new origin, and keeps it as shared.
	last := s.spans[n].last
	waits := s.Through == 0 && s.lineage.isMirror() && s.shared >= last.seq
	if last.time != s.time || last.seq != s.Through && !waits {
		return s.spans
	}

	for n > 0 && s.spans[n-1].incarnation == s.spans[n].incarnation && s.spans[n-1].last.seq < s.spans[n].first.seq {
		n--
	}
	return s.spans[:n]
}

// SharedWithMirror returns how far the sources of an origin have followed a mirror like the given one, or 0 if the named source has not.
// Spans beyond that may be of a mirror with other filters, in whose gaps this one has messages.
func (t *Sources) SharedWithMirror(name []byte, mirror Lineage) (shared uint64) {
	own := t.find(name)
	if own == nil || !mirror.MirrorsLike(own.lineage) {
		return 0
	}

	for i := range t.list {
		if s := &t.list[i]; s.origin() == own.origin() && mirror.MirrorsLike(s.lineage) {
			shared = max(shared, s.Through, s.shared)
		}
	}
	return shared
}

// Lineage returns that of the incarnation that a source copies, or "".
func (t *Sources) Lineage(name []byte) Lineage {
	if s := t.find(name); s != nil {
		return s.lineage
	}
	return ""
}

// SetLineage changes the Lineage of a known source.
func (t *Sources) SetLineage(name []byte, lineage Lineage) {
	t.find(name).lineage = lineage
	t.dirty.Add(section.Sources)
}

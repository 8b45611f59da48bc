package oracle

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"weir/model/rules"
)

// A counter keeps what an origin has counted when that origin is created anew. Each origin that counts from zero has an era of its own, and
// one that descends from an earlier origin, as a restored one does, goes on in the era of that.

// rememberedEras is how many of the newest eras an origin can go back to.
const rememberedEras = 8

// followed is what a source knows of its origins.
type followed struct {
	// lineage is that of the present incarnation, and time the timestamp of the last message, or 0.
	lineage string
	time    int64
	// founders has the first ancestor of the origin of each era, or "". era is the present one.
	founders []string
	era      int
	// leftAt is time as it was in the previous incarnation, until a message of the present one has come.
	leftAt int64
	// taken has the incarnation, the sequence and the timestamp of each message.
	taken []SourceMessage
}

// founder returns the first ancestor in a lineage such as "B:90,A:40", and whether that is the stream itself. It returns "" for a mirror,
// whose lineage has a semicolon, and if the first ancestor has no name.
func founder(lineage string) (identity string, itself bool) {
	members := strings.Split(lineage, ",")
	identity, _, _ = strings.Cut(members[len(members)-1], ":")
	if identity == "?" || identity == "" || strings.Contains(lineage, ";") {
		return "", false
	}
	return identity, len(members) == 1
}

// PutLineage records the well-formed lineage of the incarnation that a source follows.
func (s *Stream) PutLineage(source string, incarnation uint64, lineage string) {
	if s.hasSource(source) && s.Sourced[source].Incarnation == incarnation && s.Version.Has(rules.OriginsRecorded) {
		f := s.followed[source]
		f.lineage = lineage
		s.followed[source] = f
	}
}

func (f followed) leaving() followed {
	f.founders = slices.Clone(f.founders)
	if f.time == 0 || f.leftAt != 0 {
		return f
	}
	if len(f.founders) == 0 {
		f.founders = []string{""}
	}
	first, _ := founder(f.lineage)
	f.founders[f.era], f.leftAt = cmp.Or(f.founders[f.era], first), f.time
	return f
}

// leaveIncarnation notes that a source goes on with another incarnation. It takes over the eras of a source with the same origin that knows
// more of them.
func (s *Stream) leaveIncarnation(source string) {
	own := s.followed[source]
	if s.Config.AllowMsgCounter && s.Version.Has(rules.CountersOutliveOrigins) {
		own = own.leaving()
		var best followed
		for _, name := range slices.Sorted(maps.Keys(s.followed)) {
			other := s.followed[name].leaving()
			sameOrigin := strings.Fields(name)[0] == strings.Fields(source)[0]
			if sameOrigin && cmp.Or(cmp.Compare(len(other.founders), len(best.founders)), cmp.Compare(other.leftAt, best.leftAt)) >= 0 {
				best = other
			}
		}
		if len(best.founders) > len(own.founders) {
			own.founders, own.era, own.leftAt = best.founders, best.era, best.leftAt
		}
	}

	own.lineage = ""
	if s.Sourced[source].Through == 0 {
		own.time = 0
	}
	s.followed[source] = own
}

// taking returns what a source knows once it has taken a message.
func (s *Stream) taking(m SourceMessage) followed {
	f := s.followed[m.Source]
	if m.Subject == "" && m.Time == 0 {
		return f // there is no message
	}
	if m.Time != 0 {
		f.taken = append(slices.Clip(f.taken), SourceMessage{Incarnation: m.Incarnation, Seq: m.Seq, Time: m.Time})
	}
	leftAt := f.leftAt
	f.time, f.leftAt, f.founders = m.Time, 0, slices.Clone(f.founders)
	if leftAt == 0 {
		return f
	}

	first, itself := founder(f.lineage)
	for era := f.oldestEra(); era < len(f.founders); era++ {
		if first != "" && f.founders[era] == first {
			f.era = era
			return f
		}
	}
	hasNoPast := m.Seq == 1 && m.Time > leftAt || itself && f.founders[f.era] != "" && !s.mayRepeat(m)
	if m.Subject != "" && hasNoPast {
		f.era, f.founders = len(f.founders), append(f.founders, first)
	} else {
		f.founders[f.era] = cmp.Or(first, f.founders[f.era])
	}
	return f
}

func (f followed) oldestEra() int { return max(len(f.founders)-rememberedEras, 0) }

// mayRepeat reports whether other incarnations of a message's origin had that message, or one before it and one after it.
func (s *Stream) mayRepeat(m SourceMessage) bool {
	var before, after bool
	for name, f := range s.followed { // order-free: any will do
		for _, other := range f.taken {
			if strings.Fields(name)[0] != strings.Fields(m.Source)[0] || other.Incarnation == m.Incarnation {
				continue
			}
			same := other.Seq == m.Seq && other.Time == m.Time
			before = before || same || other.Seq < m.Seq && other.Time <= m.Time
			after = after || same || other.Seq > m.Seq && other.Time >= m.Time
		}
	}
	return before && after
}

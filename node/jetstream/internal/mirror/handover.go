package mirror

import (
	"cmp"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/seqset"
)

// A source whose filter or transforms are updated counts as a new one, and goes on at the ack floor of its feed. Acknowledgements follow
// the copy, so the feed offers the last messages again. The old follower therefore tells the new one which messages it has stored.
// That knowledge ends with the leadership, and the new source then copies them twice.

// recentCount is how many sequences a follower remembers. A feed has no more messages that are copied and not acknowledged.
const recentCount = 2 * CountMax

// recentCopies are the last messages that a stream has stored from one feed.
type recentCopies struct {
	incarnation uint64
	seqs        seqset.Set
	// newest is the latest of their timestamps. A later message under one of the sequences is another one.
	newest int64
	// proposed are the sequences whose fate is open.
	proposed []uint64
}

// handOver passes the recent copies of each source that an update has ended to the one that takes over its feed. Only the sole source of
// an origin keeps its feed; see jsapi.Copier.Consumer.
func handOver(before, after []*follower) {
	earlier, later := soleSources(before), soleSources(after)
	for _, f := range after {
		old := earlier[f.config.Name]
		if old != nil && old.ended && later[f.config.Name] == f && apiPrefix(old.config) == apiPrefix(f.config) {
			f.inherited = cmp.Or(old.recent, old.inherited)
		}
	}
}

// soleSources indexes followers by the names of their origins. A name that several of them have maps to nil.
func soleSources(followers []*follower) map[string]*follower {
	sole := make(map[string]*follower, len(followers))
	for _, f := range followers {
		if _, taken := sole[f.config.Name]; taken {
			sole[f.config.Name] = nil
		} else {
			sole[f.config.Name] = f
		}
	}
	return sole
}

func apiPrefix(s *jsapi.StreamSource) string {
	if s.External == nil {
		return ""
	}
	return s.External.APIPrefix
}

// hasFeed reports whether a source is copied through a consumer that its origin has made for it.
func (c *Copier) hasFeed(f *follower) bool {
	switch {
	case f.source == "" || f.config.Consumer != nil:
		return false
	case f.external != nil:
		return f.external.consumer != ""
	}
	origin := c.env.Entry(f.origin)
	return origin != nil && origin.Config.Retention != jsapi.LimitsRetention
}

// prepareRecent sets f.recent up for messages of an incarnation. It reports false while the proposals of an earlier follower are open.
func (c *Copier) prepareRecent(f *follower, incarnation uint64) (ready bool) {
	switch {
	case !c.hasFeed(f):
		f.recent = nil
		f.inherited = nil
	case f.inherited != nil && len(f.inherited.proposed) > 0:
		return false
	case f.recent == nil:
		f.recent = &recentCopies{incarnation: incarnation}
	}
	return true
}

// has reports whether the stream has stored a message already. r may be nil.
func (r *recentCopies) has(m *command.Origin) bool {
	return r != nil && m.Incarnation == r.incarnation && m.Time <= r.newest && r.seqs.Contains(m.Seq)
}

// propose notes that a message is proposed. r may be nil.
func (r *recentCopies) propose(m *command.Origin) {
	if r != nil {
		r.proposed = append(r.proposed, m.Seq)
		r.newest = max(r.newest, m.Time)
	}
}

// settleRecent notes which of the messages that a follower has proposed are stored, once it has all results.
func (c *Copier) settleRecent(f *follower) {
	r, into := f.recent, c.env.Stream(f.group)
	if r == nil || into == nil {
		return
	}
	copied := f.copied(into)
	for _, seq := range r.proposed {
		if copied.Incarnation == r.incarnation && seq <= copied.Through {
			r.seqs.Add(seq)
		}
	}
	r.proposed = r.proposed[:0]
	if count := r.seqs.Len(); count > recentCount {
		r.seqs.RemoveRange(1, r.seqs.Select(count-recentCount))
	}
}

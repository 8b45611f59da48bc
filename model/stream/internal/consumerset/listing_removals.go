package consumerset

import (
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/subject"
)

// Unlike consumers, listings hear of a removal before the index changes, because a copy needs the message's metadata. A listing that is
// still active afterwards has lost nothing, so its consumer is not told.

// Departure is how a message leaves the stream, as far as listings tell the ways apart.
type Departure string

// The ways to leave.
const (
	// Dropped stands for all other ways. Nobody may get the message any more.
	Dropped Departure = ""
	// Overwritten means that a newer message of the same subject takes its place.
	Overwritten Departure = "overwritten"
	// SubjectPurged means a purge of exactly its subject, with which clients replace or delete an object.
	SubjectPurged Departure = "subject purged"
)

// listingSearchSteps bounds the work of finding out that one bulk removal does not concern listings. Those that are left then fall back.
const listingSearchSteps = 1 << 16

// bulkLossesMax bounds the messages that all listings together lose in one bulk removal, because all streams of the server wait meanwhile.
// It suffices for 1,000 downloads that each lack StreamCopyBytesMax in chunks of the usual 128 KiB.
const bulkLossesMax = 1 << 18

// HasListings reports whether any listing is active.
func (l *Locals) HasListings() bool { return len(l.listing) > 0 }

// Removing must precede the removal of a message if HasListings holds.
func (l *Locals) Removing(seq uint64, how Departure) {
	views := &l.set.Views
	for _, list := range [...][]*View{views.whole, views.route(l.set.index.Subject(seq))} {
		for _, v := range list {
			views.load += cost.Of(len(v.listing), cost.Notify)
			eachListing(v.listing, func(g *Listing) {
				if g.awaits(seq) {
					g.losing(seq, how)
				}
			})
		}
	}
}

// RemovingAll is Removing for many messages.
func (l *Locals) RemovingAll(gone *seqset.Set, how Departure) {
	steps := 0
	lossesLeft := l.set.entry.Scale.Of(bulkLossesMax)
	eachListing(l.listing, func(g *Listing) {
		// Each of the two sets skips to the next element of the other.
		for seq, more := gone.First(); more && g.Active(); seq, more = gone.Next(seq) {
			l.set.Views.load += cost.Notify
			awaited, found := g.nextAwaited(seq)
			switch {
			case !found:
				return
			case awaited == seq && lossesLeft == 0:
				g.FallBack(FallbackMessages)
			case awaited == seq:
				lossesLeft--
				g.losing(seq, how)
				seq++
			case steps < listingSearchSteps:
				steps++
				seq = awaited
			default:
				g.FallBack(FallbackRemoval)
			}
		}
	})
}

// losing handles the removal of a message that the reader has yet to get.
func (g *Listing) losing(seq uint64, how Departure) {
	s := g.member.set
	expiresAt := s.expiresAt(seq)
	expired := expiresAt != 0 && expiresAt <= s.entry.Time
	replaced := how == Overwritten || how == SubjectPurged && g.download

	switch {
	case replaced && seq > g.end:
		// The listing does not include it, and the reader will get its successor.
	case expired && g.latest && seq <= g.end && !s.replacedBefore(seq, expiresAt):
		// The key has expired, so the list is right without it. The other keys still need their copies.
		g.keep(seq)
		if g.Active() {
			g.Copy(seq).Revoke(FallbackExpiry)
		}
	case expired:
		g.FallBack(FallbackExpiry) // even if it is replaced, as by the marker of its expiry
	case replaced:
		g.keep(seq)
	default:
		// This holds beyond the end of the listing too. The message may be a delete marker, without which a watcher that gets the copy
		// of the key's value would keep that value for ever.
		g.FallBack(FallbackRemoval)
	}
}

// replacedBefore reports whether the subject of a message of the index has got a newer message before a time in Unix nanoseconds.
func (s *Set) replacedBefore(seq uint64, unixNanos int64) bool {
	successor, found := s.index.Subjects.Seqs(s.index.SubjectID(seq)).Next(seq + 1)
	return found && s.index.Time(successor) < unixNanos
}

// PurgingBelow must precede a purge of all messages below bound, even if the stream has none of them any more.
func (l *Locals) PurgingBelow(bound uint64) {
	eachListing(l.listing, func(g *Listing) {
		if seq, found := g.nextAwaited(0); found && seq < bound {
			g.FallBack(FallbackRemoval)
		}
	})
}

// PurgeCopies revokes the copies that match a filter. Unless bound is 0, it spares those from that sequence on.
func (l *Locals) PurgeCopies(filter string, bound uint64) {
	l.set.Views.load += cost.Of(len(l.copies.bySeq), cost.Notify)
	for _, c := range l.copies.bySeq { // order-free: each copy changes on its own
		if (bound == 0 || c.Seq < bound) && subject.Matches(c.Subject, filter) {
			c.Revoke(FallbackRemoval)
		}
	}
}

// DeleteCopy revokes the copy of a message, if there is one.
func (l *Locals) DeleteCopy(seq uint64) {
	if c := l.copies.bySeq[seq]; c != nil {
		c.Revoke(FallbackRemoval)
	}
}

// configuring must precede a change of the stream's configuration. Copies know only when they expire under the old one.
func (l *Locals) configuring(next *jsapi.StreamConfig) {
	old := l.set.config
	eachListing(l.listing, func(g *Listing) {
		if g.HasCopies() && (next.MaxAge != old.MaxAge || next.AllowMsgTTL != old.AllowMsgTTL) {
			g.FallBack(FallbackExpiry)
		}
	})
}

package consumerset

import (
	"math"

	"weir/spec/assert"
)

// Audit recounts what is derived for all consumers. It must not be called during an entry.
func (s *Set) Audit() {
	for _, m := range s.byID {
		m.state.Audit()

		cursor := m.state.Cursor()
		if cursor < m.view.indexedFrom {
			continue // counting would fill the view, and an audit must change nothing
		}
		pending := uint64(m.state.NumSelected()) + m.view.From(cursor).CountRange(cursor, math.MaxUint64)
		for seq, ok := s.Finished.seqs.Next(cursor); ok && m.worker; seq, ok = s.Finished.seqs.Next(seq + 1) {
			if m.view.From(cursor).Contains(seq) {
				pending--
			}
		}
		assert.True(m.state.NumPending() == pending, "num_pending of a consumer == messages ahead", m.id, m.state.NumPending(), pending)
	}
	assert.True(s.Finished.allIn(s.index.Live()), "each finished job is stored")
	s.Locals.Audit()
}

// Audit recounts what is derived for the local consumers. It must not be called during an entry.
func (l *Locals) Audit() {
	assert.True(len(l.byID) == len(l.byName), "each local consumer has one name")

	unrecorded := 0
	for _, m := range l.byID {
		assert.True(l.ByName(m.name) == m.state, "a local consumer is found by its name", m.id)
		assert.True(findID(m.view.locals, m.id) == m, "a local consumer hears of new messages", m.id)
		assert.True(m.state.NumSelected() == 0 || findID(m.view.selecting, m.id) == m, "a selection hears of removals", m.id)

		pending := uint64(m.state.NumSelected()) + m.view.From(m.state.Cursor()).CountRange(m.state.Cursor(), math.MaxUint64)
		if m.listing != nil {
			pending += m.listing.displaced.CountRange(m.state.Cursor(), math.MaxUint64)
		}
		assert.True(m.state.NumPending() == pending, "num_pending of a local consumer == messages ahead", m.state.NumPending(), pending)
		if l.set.findName(m.name) == nil {
			unrecorded++
		}
	}
	assert.True(l.unrecorded == unrecorded, "unrecorded == local consumers without a record", uint64(l.unrecorded), uint64(unrecorded))
	l.auditListings()
}

// auditListings checks that each listing can still send what it has counted, and that no copy outlives the listings that need it.
func (l *Locals) auditListings() {
	references := map[uint64]int{}
	for _, m := range l.listing {
		g := m.listing
		assert.True(findID(l.byID, m.id) == m && findID(m.view.listing, m.id) == m, "a listing has a consumer, and hears of removals", m.id)

		var unsent uint64
		for seq, ok := g.nextAwaited(0); ok && seq <= g.end; seq, ok = g.nextAwaited(seq + 1) {
			copied := g.Copy(seq) != nil
			assert.True(copied != l.set.index.Live().Contains(seq), "a message of a listing is either stored or copied", seq)
			unsent++
			if copied {
				references[seq]++
			}
		}
		assert.True(unsent == g.remaining, "a listing counts its unsent messages", unsent, g.remaining)
	}

	bytes := 0
	for seq, c := range l.copies.bySeq { // order-free: a sum
		assert.True(c.references > 0 && c.references == references[seq], "no copy outlives its readers")
		bytes += c.Bytes() + c.references*referenceBytes
	}
	assert.True(bytes == l.copies.bytes, "the copies of a stream are charged", uint64(bytes), uint64(l.copies.bytes))
}

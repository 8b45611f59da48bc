package consumerset

import (
	"math"

	"weir/spec/assert"
)

// Audit recounts what is derived for the local consumers. It must not be called during an entry.
func (l *Locals) Audit() {
	assert.True(len(l.byID) == len(l.byName), "each local consumer has one name")

	unrecorded := 0
	for _, m := range l.byID {
		assert.True(l.ByName(m.name) == m.state, "a local consumer is found by its name", m.id)
		assert.True(findID(m.view.locals, m.id) == m, "a local consumer hears of new messages", m.id)
		assert.True(m.state.NumSelected() == 0 || findID(m.view.selecting, m.id) == m, "a selection hears of removals", m.id)

		pending := uint64(m.state.NumSelected()) + m.view.From(m.state.Cursor()).CountRange(m.state.Cursor(), math.MaxUint64)
		assert.True(m.state.NumPending() == pending, "num_pending of a local consumer == messages ahead", m.state.NumPending(), pending)
		if l.set.findName(m.name) == nil {
			unrecorded++
		}
	}
	assert.True(l.unrecorded == unrecorded, "unrecorded == local consumers without a record", uint64(l.unrecorded), uint64(unrecorded))
}

package stream

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

// deleteMsg applies a DeleteMsg command.
func (m *Machine) deleteMsg(c command.DeleteMsgArgs) {
	before := m.index.Len()
	m.remover.Delete(c, m.config)

	deleted := m.index.Len() < before
	if deleted && !m.entry.Rules.Has(rules.PurgeWaitsForEveryName) {
		m.writer.purgeOrphans()
	}

	erased := deleted && !c.NoErase
	if erased && m.results.Erase(c.Seq) {
		m.markResults()
	}

	if erased && m.version.Has(rules.CopiesComparePayloads) {
		m.window.ErasePayload(c.Seq)
	}

	erasedLast := erased && c.Seq == m.index.Last()
	if erasedLast && m.version.Has(rules.ErasureHidesLastID) {
		m.window.HideLastID()
	}
}

// ErasedAt returns the index of the latest entry that has erased the removed messages, or 0. A replica that has skipped that entry learns of
// it in this way.
func (m *Machine) ErasedAt() uint64 { return m.erasedAt }

// eraseRemoved applies an EraseRemoved command. It removes no message, so neither a seal nor deny_delete forbids it.
func (m *Machine) eraseRemoved() {
	if !m.version.Has(rules.RemovedCanBeErased) {
		m.entry.Reject(jsapi.CodeBadRequest.Err())
		return
	}

	live := m.index.Live()
	removed := func(seq uint64) bool { return !live.Contains(seq) }
	if m.results.EraseAll(removed) {
		m.markResults()
	}
	m.window.ErasePayloads(removed)
	if removed(m.index.Last()) {
		m.window.HideLastID()
	}
	// A removal does not rewrite a section whose leftovers are ignored when it is loaded.
	m.dirty.AddAll(m.Sections(nil))

	m.erasedAt = m.applied
	m.entry.Emit(effect.EraseRemoved)
	m.entry.Result().Seq = m.applied
}

package stream

import (
	"weir/model/command"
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

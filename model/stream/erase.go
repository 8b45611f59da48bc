package stream

import (
	"weir/model/command"
	"weir/model/rules"
)

// deleteMsg applies a DeleteMsg command.
func (m *Machine) deleteMsg(c command.DeleteMsgArgs) {
	before := m.index.Len()
	m.remover.Delete(c, m.config)

	erasedLast := !c.NoErase && c.Seq == m.index.Last() && m.index.Len() < before
	if erasedLast && m.version.Has(rules.ErasureHidesLastID) {
		m.window.HideLastID()
	}
}

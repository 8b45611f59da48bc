package invariant

// auditEvery is the number of steps between two audits of a server. A count that has gone wrong stays so, and need not be seen at once.
const auditEvery = 64

// audit lets a running server recount its derived state. A difference fails an assertion.
func (m *Monitor) audit() {
	m.Node.Engine().Audit()
	if s := m.Node.Storage(); s != nil {
		s.Audit()
	}
}

// HeldBack audits a running server whose faults and clients have ended. It describes what still waits there, or returns "".
func (m *Monitor) HeldBack() string {
	m.audit()
	if what := m.Node.Engine().HeldBack(); what != "" {
		return "still has " + what
	}
	if m.Node.Engine().KeepsNeedlessEntries() {
		return "still has log entries in memory that every member has"
	}
	return ""
}

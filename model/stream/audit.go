package stream

// Audit is an invariant check for the simulator, of state that a digest leaves out or that all replicas could get wrong alike.
func (m *Machine) Audit() {
	m.consumers.Audit()
	m.sources.Audit()
	if m.sessions != nil {
		m.sessions.Audit()
	}
}

package multiraft

// Audit asserts the invariants of the streams, and that witnesses will hear of those that have advanced.
func (gs *Groups) Audit() {
	for _, g := range gs.running {
		if g.Stream != nil && g.Replica.Broken() == nil {
			g.Stream.Audit()
		}
	}
	gs.volumes.Audit()
}

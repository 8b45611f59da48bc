package weirtest

// Digest is a hash of everything that clients have sent so far and the sizes of what they have received, with the times.
func (c *Cluster) Digest() (digest uint64) {
	c.do(func() { digest = c.digest })
	return digest
}

// UseProductionRouteTimers makes the servers notice a broken route when real ones do, instead of after a random time.
func (c *Cluster) UseProductionRouteTimers() { c.do(c.mesh.UseProductionTimers) }

const UnansweredMax, NotesMax, ShownMax = unansweredMax, notesMax, shownMax

var InSeries, DropTimers = inSeries, dropTimers

package stream

import "weir/model/consumer"

// FinishedJobs returns the jobs of a work queue that a worker has acknowledged and that only wait for a mirror or source, as an encoded
// seqset.Set. It returns nil if there are none.
func (m *Machine) FinishedJobs() []byte { return m.consumers.Finished.Archive() }

// Owes reports whether a consumer still needs a message that its filters select. No worker needs a finished job.
func (m *Machine) Owes(state *consumer.State, seq uint64) bool { return m.consumers.Owes(state, seq) }

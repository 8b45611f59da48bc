package stream

import (
	"weir/model/consumer"
	"weir/model/stream/internal/consumerset"
)

// Locals are the consumers that the leader serves without the log. The read methods of Machine show them like all others, unless their
// names say Replicated.
type Locals = consumerset.Locals

// LocalSelectedMax bounds the messages that last_per_subject selects for a new local consumer.
const LocalSelectedMax = consumerset.LocalSelectedMax

// IsLocal reports whether an ID is that of a local consumer.
func IsLocal(id uint64) bool { return consumerset.IsLocal(id) }

// Locals returns the local consumers of this replica.
func (m *Machine) Locals() *Locals { return &m.consumers.Locals }

// ReplicatedConsumers returns the consumers that all replicas have, in a new slice, sorted by name. The states are read-only.
func (m *Machine) ReplicatedConsumers() []*consumer.State { return m.consumers.All() }

// ReplicatedConsumer returns the read-only state that all replicas have of the named consumer, or nil.
func (m *Machine) ReplicatedConsumer(name string) *consumer.State { return m.consumers.ByName(name) }

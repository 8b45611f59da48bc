package invariant

import (
	"hash/crc32"

	"weir/model/stream"
	"weir/node/replica"
)

// twinEvery is how many applied entries pass between two looks at the state behind a digest, which cost in proportion to
// the state.
const twinEvery = 16

// checkRestore checks state that a faulty digest could hide: consumers are equal on all replicas, and a copy restored from
// the checkpoint sections matches the digest.
func (ch *Checker) checkRestore(m *Monitor, at applied) {
	machine := m.stateMachine(at.group)
	if machine == nil || machine.Applied() != at.index {
		return
	}
	if s, isStream := machine.(*stream.Machine); isStream {
		sum := consumersOf(s)
		if known, seen := ch.digests.consumers[at]; seen && known != sum && !m.forgets(at) {
			ch.Violate("consumers-differ", "group %d at index %d: the consumers on node %d are not what they were elsewhere",
				at.group, at.index, m.Index)
		}
		ch.digests.consumers[at] = sum
	}

	sum := ch.digests.sumOfSections(machine)
	if ch.digests.restored[sum] {
		return // another replica has produced the same bytes
	}
	ch.digests.restored[sum] = true

	saved, _ := encodeSections(machine)
	restored, err := saved.restore(machine)
	if err != nil {
		ch.Violate("digest-of-twin", "group %d at index %d: a copy of the state on node %d is not what its digest says: %v",
			at.group, at.index, m.Index, err)
		return
	}
	ch.digests.twins[at.group] = &twin{Machine: restored, life: m.Life(), saved: saved}
}

// consumersOf is a sum over the complete states of the consumers.
func consumersOf(s *stream.Machine) uint64 {
	var state []byte
	for _, c := range s.ReplicatedConsumers() {
		state = c.AppendState(state)
	}
	return sumOfBytes(state)
}

func sumOfBytes(data []byte) uint64 {
	sum := fnvBasis
	for _, b := range data {
		sum = (sum ^ uint64(b)) * fnvPrime
	}
	return sum
}

// The constants of FNV-1a.
const (
	fnvBasis uint64 = 14695981039346656037
	fnvPrime uint64 = 1099511628211
)

// sumOfSections is a sum over the digest and the checkpoint sections of a machine.
func (d *digests) sumOfSections(machine replica.Machine) uint64 {
	sum := machine.Digest()
	for _, id := range sectionIDs(machine) {
		d.scratch, _ = machine.AppendSection(d.scratch[:0], id)
		sum = (sum ^ id ^ uint64(crc32.ChecksumIEEE(d.scratch))) * fnvPrime
	}
	return sum
}

package invariant

import (
	"hash/crc32"
	"slices"

	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
)

// twinEvery is how many applied entries pass between two looks at the state behind a digest, which cost in proportion to
// the state.
const twinEvery = 16

// checkRestore checks state that a faulty digest could hide: consumers are equal on all replicas, and a copy restored from
// the checkpoint sections matches the digest.
func (ch *Checker) checkRestore(m *Monitor, at applied) {
	if m.Node == nil || at.group == CatalogGroup {
		return
	}
	m.Node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
		s, ok := r.Machine().(*stream.Machine)
		if group != at.group || !ok || s.Applied() != at.index {
			return
		}
		sum := consumersOf(s)
		if known, seen := ch.digests.consumers[at]; seen && known != sum && !m.forgets(at) {
			ch.Violate("consumers-differ", "group %d at index %d: the consumers on node %d are not what they were elsewhere", at.group, at.index, m.Index)
		}
		ch.digests.consumers[at] = sum
		restored, err := ch.digests.restore(s)
		if err != nil {
			ch.Violate("digest-of-twin", "group %d at index %d: a copy of the state on node %d is not what its digest says: %v",
				at.group, at.index, m.Index, err)
		} else if restored != nil {
			ch.digests.twins[group] = twin{restored, m.Life()}
		}
	})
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

// restore restores a copy of a machine from its sections. It returns nil if another replica has produced the same bytes before.
func (d *digests) restore(s *stream.Machine) (*stream.Machine, error) {
	ids := s.Sections(nil)
	d.scratch = d.scratch[:0]
	sections, sum := make([][]byte, len(ids)), s.Digest()
	for i, id := range ids {
		start := len(d.scratch)
		d.scratch, _ = s.AppendSection(d.scratch, id)
		sections[i] = slices.Clip(d.scratch[start:])
		sum = (sum ^ id ^ uint64(crc32.ChecksumIEEE(sections[i]))) * fnvPrime
	}
	if d.restored[sum] {
		return nil, nil
	}
	d.restored[sum] = true
	restored := stream.New(stream.Options{
		Account: s.Account(), Name: s.Name(), Config: s.Config(), ConfigVersion: s.ConfigVersion(), Created: s.Created(),
		Incarnation: s.Incarnation(), Scale: s.Scale(),
	})
	for i, id := range ids {
		if err := restored.RestoreSection(id, sections[i]); err != nil {
			return nil, err
		}
	}
	return restored, restored.Restored()
}

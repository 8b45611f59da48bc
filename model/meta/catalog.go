package meta

import (
	"cmp"
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
)

// Stream returns a stream of an account, or nil if it does not exist or is being restored.
func (m *Machine) Stream(account, name string) *Stream {
	if s := m.byName[key{account, name}]; s != nil && !s.Config.Restoring() {
		return s
	}
	return nil
}

// Intern returns a name as a string. It allocates only if the account has no stream of that name.
func (m *Machine) Intern(account string, name []byte) string {
	if s := m.byName[key{account, string(name)}]; s != nil && s.Name == string(name) {
		return s.Name
	}
	return string(name)
}

// ByGroup returns the stream of a Raft group, or nil.
func (m *Machine) ByGroup(group ident.Group) *Stream { return m.byGroup[group] }

// Streams returns an account's streams sorted by name, except those being restored. The slice is read-only and valid until the next Apply.
func (m *Machine) Streams(account string) []*Stream {
	streams := m.AllOf(account)
	if m.restoring > 0 {
		streams = slices.DeleteFunc(slices.Clone(streams), func(s *Stream) bool { return s.Config.Restoring() })
	}
	return streams
}

// AllOf is like Streams, and includes those being restored.
func (m *Machine) AllOf(account string) []*Stream {
	lo, _ := slices.BinarySearchFunc(m.order, account, func(s *Stream, account string) int {
		return cmp.Compare(s.Account, account)
	})
	hi := lo + len(m.order[lo:])
	end, _ := slices.BinarySearchFunc(m.order[lo:], account+"\x00", func(s *Stream, account string) int {
		return cmp.Compare(s.Account, account)
	})
	return m.order[lo:min(hi, lo+end):min(hi, lo+end)]
}

// Restoring returns the streams that are being restored, ascending by account and name.
func (m *Machine) Restoring() (streams []*Stream) {
	if m.restoring == 0 {
		return nil
	}
	for _, s := range m.order {
		if s.Config.Restoring() {
			streams = append(streams, s)
		}
	}
	return streams
}

// All returns every stream, including those being restored, sorted by account and name. The slice is read-only and valid until the next
// Apply.
func (m *Machine) All() []*Stream { return m.order }

// Reserved returns the bytes that an account's streams reserve in memory and on disk. Each stream counts once, not once per replica.
func (m *Machine) Reserved(account string) (memory, store uint64) {
	u := m.quotas.usages[account]
	if u == nil {
		return 0, 0
	}
	return uint64(u.memory.value()), uint64(u.store.value())
}

func compareStreams(a, b *Stream) int {
	// A successor follows its held stream, which is older.
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Group, b.Group))
}

func (m *Machine) insert(s *Stream) {
	at, found := slices.BinarySearchFunc(m.order, s, compareStreams)
	assert.True(!found && m.byGroup[s.Group] == nil && m.byName[s.key()] == nil, "stream is new in the catalog", uint64(s.Group))
	m.order = slices.Insert(m.order, at, s)
	m.track(s)
	m.changeClaims(s, (*claims).add)
}

func (m *Machine) remove(s *Stream) {
	at, found := slices.BinarySearchFunc(m.order, s, compareStreams)
	assert.True(found && m.order[at] == s, "stream is in the catalog", uint64(s.Group))
	m.unpin(s.Group)
	m.order = slices.Delete(m.order, at, at+1)
	delete(m.byName, s.key())
	delete(m.byGroup, s.Group)
	m.untrack(s)
	m.changeClaims(s, (*claims).drop)
}

// replace substitutes a new version of a stream for the old one.
func (m *Machine) replace(old, next *Stream) {
	at, found := slices.BinarySearchFunc(m.order, old, compareStreams)
	assert.True(found && m.order[at] == old && old.Group == next.Group, "stream is in the catalog", uint64(old.Group))
	m.untrack(old)
	m.order[at] = next
	m.track(next)
	if !slices.Equal(old.Config.Subjects, next.Config.Subjects) {
		m.changeClaims(old, (*claims).drop)
		m.changeClaims(next, (*claims).add)
	}
}

func (m *Machine) track(s *Stream) {
	assert.True(distinct(s), "the replicas of a stream are on distinct servers", uint64(s.Group))
	m.byName[s.key()] = s
	m.byGroup[s.Group] = s
	if s.Config.Restoring() {
		m.restoring++
	}
	if s.Arrival != nil {
		m.arriving++
	}
	if s.Undo != nil && s.Undo.Reason != "" {
		m.throttled = append(m.throttled, s)
	}
	m.sum += hashStream(s)
	m.quotas.count(s, 1)
	m.planner.count(s, 1)
	m.copiers.add(s, s.origins())
	m.directMirrors.add(s, s.directOrigins())
	m.markDirty(uint64(s.Group))
}

func (m *Machine) untrack(s *Stream) {
	if s.Config.Restoring() {
		m.restoring--
	}
	if s.Arrival != nil {
		m.arriving--
	}
	if s.Undo != nil && s.Undo.Reason != "" {
		m.throttled = slices.DeleteFunc(m.throttled, func(other *Stream) bool { return other.Group == s.Group })
	}
	m.sum -= hashStream(s)
	m.quotas.count(s, -1)
	m.planner.count(s, -1)
	m.copiers.remove(s, s.origins())
	m.directMirrors.remove(s, s.directOrigins())
	m.markDirty(uint64(s.Group))
}

// distinct reports whether no server has two replicas of the stream, and no two replicas have one id.
func distinct(s *Stream) bool {
	all := slices.Concat(s.Replicas, s.Former)
	for i, r := range all {
		for _, o := range all[:i] {
			if o.Server == r.Server || o.ID == r.ID {
				return false
			}
		}
	}
	return true
}

// Spoil makes the state diverge from the log, as faulty memory might. It exists for the simulator and for tests.
func (m *Machine) Spoil() { m.sum++ }

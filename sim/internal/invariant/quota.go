package invariant

import (
	"slices"

	"weir/model/effect"
)

// overdraft returns by how many bytes an account may exceed its limit, as the manual states it.
func overdraft(limit uint64) uint64 { return max(limit/16, 1<<20) }

// checkQuota checks that an entry has not taken an account beyond its limit and the overdraft. Each account with a limit has one stream, so
// that a single leader decides on all its messages.
func (m *Monitor) checkQuota(at applied, effects []effect.Effect) {
	solos := m.checker.plan.Solos
	stores := func(f effect.Effect) bool { return f.Kind == effect.Store }
	if len(solos) == 0 || m.Node == nil || m.Spoiled != 0 || !slices.ContainsFunc(effects, stores) || m.Catalog() == nil {
		return
	}
	entry := m.Catalog().ByGroup(at.group)
	for i := range solos {
		limit := uint64(solos[i].AccountBytes)
		if entry == nil || limit == 0 || solos[i].Account != entry.Account {
			continue
		}
		s := m.stream(at.group)
		if s == nil {
			return
		}
		if used := s.Bytes() * uint64(max(entry.Config.Replicas, 1)); used > limit+overdraft(limit) {
			m.checker.Violate("quota-exceeded", "account %s stores %d bytes on node %d, and its limit is %d", entry.Account, used, m.Index, limit)
		}
	}
}

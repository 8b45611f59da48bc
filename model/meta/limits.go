package meta

import (
	"math"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// checkCreate validates a new stream against the limits and the other streams. As in nats-server, overlap is checked first in a cluster and
// last otherwise.
func (m *Machine) checkCreate(id key, p *proposal) *jsapi.Error {
	if p.Limits.Clustered {
		if refused := m.checkOverlap(id.account, 0, p); refused != nil {
			return refused
		}
	}
	if m.exceedsMaxStreams(id, &p.Limits) || len(m.order) >= StreamsMax {
		return jsapi.CodeMaximumStreamsLimit.Err()
	}
	if refused := m.checkReservation(id, nil, p, p.Config.MaxBytes); refused != nil {
		return refused
	}
	if p.Limits.Clustered {
		return nil
	}
	return m.checkOverlap(id.account, 0, p)
}

// exceedsMaxStreams reports whether the max_streams of an account or tier forbids a new stream. The stream of the MQTT sessions is exempt,
// because a leaf connection may create it before the application has created its own streams.
func (m *Machine) exceedsMaxStreams(id key, limits *jsapi.Limits) bool {
	count := m.quotas.streams(id.account, limits.Tier)
	if m.rules.Has(rules.SessionStreamUncounted) {
		if id.name == jsapi.SessionStream {
			return false
		}
		if s := m.byName[key{id.account, jsapi.SessionStream}]; s != nil && (limits.Tier == 0 || limits.Tier == s.Config.Replicas) {
			count--
		}
	}
	return limits.Account.MaxStreams > 0 && count >= limits.Account.MaxStreams
}

// checkUpdate validates an update against the limits and the other streams. Reservations are checked only if they grow or change tier.
func (m *Machine) checkUpdate(old *Stream, p *proposal) *jsapi.Error {
	more := max(p.Config.MaxBytes, 0) - max(old.Config.MaxBytes, 0)
	if more > 0 || p.Config.Replicas > old.Config.Replicas || p.Limits.Tier != 0 && p.Config.Replicas != old.Config.Replicas {
		if refused := m.checkReservation(key{old.Account, old.Name}, old, p, more); refused != nil {
			return refused
		}
	}
	if refused := m.planner.checkServers(old, p, more); refused != nil {
		return refused
	}
	return m.checkOverlap(old.Account, old.Group, p)
}

// checkReservation rejects a stream whose max_bytes does not fit the limits. old is its current version, or nil. serverBytes is the
// additional reservation on a standalone server; in a cluster, placement checks the servers instead. A stream without max_bytes needs one
// byte, unless it fitsBesideReservations.
func (m *Machine) checkReservation(id key, old *Stream, p *proposal, serverBytes int64) *jsapi.Error {
	q, account, config := &m.quotas, &p.Limits.Account, p.Config
	if config.MaxConsumers > 0 && account.MaxConsumers > 0 && config.MaxConsumers > account.MaxConsumers {
		return jsapi.CodeMaximumConsumersLimit.Err()
	}
	accountMax, serverMax, code := account.MaxStore, p.Limits.ServerMaxStore, jsapi.CodeStorageResourcesExceeded
	if config.Storage == jsapi.MemoryStorage {
		accountMax, serverMax, code = account.MaxMemory, p.Limits.ServerMaxMemory, jsapi.CodeMemoryResourcesExceeded
	}
	if hasStorage := accountMax != 0 && serverMax != jsapi.NoCapacity; hasStorage && m.fitsBesideReservations(config) {
		return nil
	}
	if accountMax >= 0 && p.Limits.Tier != 0 {
		if q.exceedsTier(id, old, p, accountMax) {
			return code.Err()
		}
	} else if accountMax >= 0 {
		// Without tiers an account is charged for every replica.
		var reserved tally
		if u := q.usages[id.account]; u != nil {
			_, all := u.sums(config.Storage)
			reserved = *all
		}
		if old != nil && old.Config.Storage == config.Storage {
			for range old.Config.Replicas {
				reserved.sub(reservedBytes(old.Config))
			}
		}
		for range config.Replicas {
			reserved.add(max(config.MaxBytes, 1))
		}
		if exceeds(&reserved, accountMax) {
			return code.Err()
		}
	}
	if serverMax > 0 && !p.Limits.Clustered {
		once, _ := q.total.sums(config.Storage)
		reserved := *once
		reserved.add(max(serverBytes, 1))
		if serverMax == jsapi.NoCapacity || exceeds(&reserved, serverMax) {
			return code.Err()
		}
	}
	return nil
}

// fitsBesideReservations reports whether a stream may exist although other streams have reserved all storage. That holds for two kinds of
// streams without max_bytes. A leaf connection would lose messages without the stream of the MQTT sessions. And a restored stream may have
// been created before the streams that have made the reservations, but be restored after them.
func (m *Machine) fitsBesideReservations(config *jsapi.StreamConfig) bool {
	isSessionStream := config.Name == jsapi.SessionStream && m.rules.Has(rules.SessionStreamUncounted)
	isRestored := config.Restoring() && m.rules.Has(rules.RestoresFitBesideReservations)
	return config.MaxBytes <= 0 && (isSessionStream || isRestored)
}

// streams returns the number of an account's streams in a tier, or in all tiers if that is 0. Streams being restored count too.
func (q *quotas) streams(account string, tier int) (count int) {
	for replicas := range jsapi.ReplicasMax + 1 {
		if tier == 0 || tier == replicas {
			count += q.tier(account, replicas).streams
		}
	}
	return count
}

// tier returns an account's usage by streams with a replica count.
func (q *quotas) tier(account string, replicas int) tierUsage {
	if u := q.usages[account]; u != nil && replicas < len(u.tiers) {
		return u.tiers[replicas]
	}
	return tierUsage{}
}

// exceedsTier reports whether the stream reserves more than its tier has left.
func (q *quotas) exceedsTier(id key, old *Stream, p *proposal, most int64) bool {
	config, tier := p.Config, q.tier(id.account, p.Limits.Tier)
	reserved := *tier.reserved(config.Storage)
	if old != nil && old.Config.Storage == config.Storage && old.Config.Replicas == config.Replicas {
		reserved.sub(reservedBytes(old.Config))
	}
	reserved.add(max(config.MaxBytes, 1))
	return exceeds(&reserved, most)
}

// checkServers rejects an update if a server with a replica has no room for more bytes.
func (pl *planner) checkServers(old *Stream, p *proposal, more int64) *jsapi.Error {
	if more <= 0 || !p.Limits.Clustered {
		return nil
	}
	for _, r := range old.Replicas {
		room := pl.servers[r.Server].capacity(p.Config.Storage)
		if room > 0 && !pl.fits(r.Server, p.Config.Storage, more) {
			if p.Config.Storage == jsapi.MemoryStorage {
				return jsapi.CodeMemoryResourcesExceeded.Err()
			}
			return jsapi.CodeStorageResourcesExceeded.Err()
		}
	}
	return nil
}

// fits reports whether the server has room for more bytes.
func (pl *planner) fits(server ident.Server, storage jsapi.StorageType, more int64) bool {
	room := pl.servers[server].capacity(storage)
	if room <= 0 {
		return true
	}
	var reserved tally
	if l := pl.loads[server]; l != nil {
		reserved = *l.reserved(storage)
	}
	reserved.add(max(more, 0))
	return room != jsapi.NoCapacity && !exceeds(&reserved, room)
}

func exceeds(sum *tally, limit int64) bool {
	return sum.high > 0 || sum.low > math.MaxInt64 || int64(sum.low) > limit
}

func reservedBytes(config *jsapi.StreamConfig) int64 { return max(config.MaxBytes, 0) }

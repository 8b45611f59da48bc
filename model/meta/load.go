package meta

import (
	"math"
	"math/bits"

	"weir/model/jsapi"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Load sums up the replicas assigned to a server, excluding former ones.
type Load struct {
	// Replicas is their number, and Preferred the number of preferred leaders among them.
	Replicas, Preferred int
	// Memory and Store are the reserved bytes, saturating at math.MaxInt64.
	Memory, Store int64
}

// Load returns the load of a server.
func (m *Machine) Load(server ident.Server) Load { return m.planner.load(server) }

func (pl *planner) load(server ident.Server) Load {
	l := pl.loads[server]
	if l == nil {
		return Load{}
	}
	return Load{Replicas: l.replicas, Preferred: l.preferred, Memory: l.memory.value(), Store: l.store.value()}
}

// tally is a 128-bit sum of reservations. Clients choose max_bytes freely, so 64 bits could overflow, and saturating would make subtraction
// inexact.
type tally struct{ high, low uint64 }

func (t *tally) add(n int64) {
	assert.True(n >= 0, "a reservation is not negative", uint64(n))
	var carry uint64
	t.low, carry = bits.Add64(t.low, uint64(n), 0)
	t.high += carry
}

func (t *tally) sub(n int64) {
	assert.True(n >= 0 && (t.high > 0 || t.low >= uint64(n)), "no more is taken from a sum than was added", uint64(n))
	var borrow uint64
	t.low, borrow = bits.Sub64(t.low, uint64(n), 0)
	t.high -= borrow
}

// value is the sum, or math.MaxInt64 when it is larger.
func (t *tally) value() int64 {
	if t.high > 0 || t.low > math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(t.low)
}

// load is the exact form of Load.
type load struct {
	replicas, preferred int
	replicated          int // replicas of streams that ask for several
	memory, store       tally
	arriving, leaving   movingBytes // of the streams with an Arrival
}

func (l *load) reserved(storage jsapi.StorageType) *tally {
	if storage == jsapi.MemoryStorage {
		return &l.memory
	}
	return &l.store
}

// usage sums up the reservations of one account, or of all accounts.
type usage struct {
	// memory and store count once per stream, memoryAll and storeAll once per replica that was asked for.
	memory, store       tally
	memoryAll, storeAll tally
	// tiers are the streams by their number of replicas.
	tiers [jsapi.ReplicasMax + 1]tierUsage
}

// tierUsage sums up the streams of one tier, counting each once.
type tierUsage struct {
	streams       int
	memory, store tally
}

func (t *tierUsage) reserved(storage jsapi.StorageType) *tally {
	if storage == jsapi.MemoryStorage {
		return &t.memory
	}
	return &t.store
}

// sums returns the sums of the storage: once per stream, and once per replica.
func (u *usage) sums(storage jsapi.StorageType) (once, all *tally) {
	if storage == jsapi.MemoryStorage {
		return &u.memory, &u.memoryAll
	}
	return &u.store, &u.storeAll
}

func (u *usage) count(config *jsapi.StreamConfig, change func(*tally, int64)) {
	once, all := u.sums(config.Storage)
	change(once, reservedBytes(config))
	for range config.Replicas {
		change(all, reservedBytes(config))
	}
	change(u.tiers[config.Replicas].reserved(config.Storage), reservedBytes(config))
}

// quotas tracks the reservations of accounts and checks them against their limits.
type quotas struct {
	usages map[string]*usage // by account
	total  usage
}

// count adds a stream to its account's usage if sign is 1, and subtracts it if sign is -1.
func (q *quotas) count(s *Stream, sign int) {
	change := tallyChange(sign)
	account := q.usages[s.Account]
	if account == nil {
		account = new(usage)
		q.usages[s.Account] = account
	}
	account.count(s.Config, change)
	account.tiers[s.Config.Replicas].streams += sign
	q.total.count(s.Config, change)
}

func tallyChange(sign int) func(*tally, int64) {
	if sign < 0 {
		return (*tally).sub
	}
	return (*tally).add
}

// count adds a stream's replicas to the loads of their servers if sign is 1, and subtracts them if sign is -1.
func (pl *planner) count(s *Stream, sign int) {
	change := tallyChange(sign)
	for i, r := range s.Replicas {
		l := pl.exactLoad(r.Server)
		l.replicas += sign
		if s.Config.Replicas > 1 {
			l.replicated += sign
		}
		if i == 0 {
			l.preferred += sign
		}
		change(l.reserved(s.Config.Storage), reservedBytes(s.Config))
		assert.True(l.replicas >= l.preferred && l.preferred >= 0, "a server carries what was counted for it", uint64(r.Server))
	}

	if s.Arrival == nil {
		return
	}
	for _, server := range s.Arrival.Servers {
		change(&pl.exactLoad(server).arriving[s.Config.Storage], s.Arrival.Bytes)
	}
	for _, r := range s.Former {
		change(&pl.exactLoad(r.Server).leaving[s.Config.Storage], s.Arrival.Bytes)
	}
}

// exactLoad returns the load of a server for changing it.
func (pl *planner) exactLoad(server ident.Server) *load {
	if pl.loads[server] == nil {
		pl.loads[server] = new(load)
	}
	return pl.loads[server]
}

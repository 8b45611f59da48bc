package api

import (
	"encoding/json"

	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// usageRound adds up the usage of an account once, for all INFO requests that have arrived before it begins. Many clients ask at the same
// moment after a reconnect, and each of them would otherwise have every stream visited. No request joins a round that has begun, so no
// response is older than its request.
type usageRound struct {
	begun, ended bool
	// waiting are the requests whose turn has come while the round waits for other servers.
	waiting []*call
	// stats is the result, or nil if reading the state has panicked.
	stats *jsapi.AccountStats
}

// accountInfo answers INFO.
func (c *call) accountInfo([]byte) {
	c.afterCatalogBarrier(func() {
		round := c.api.nextUsage[c.account]
		if round == nil {
			round = &usageRound{}
			c.api.nextUsage[c.account] = round
		}

		c.inTurnIfWanted(func() {
			if !round.begun {
				round.begin(c)
			}
			if round.ended {
				round.answer(c)
			} else {
				round.waiting = append(round.waiting, c)
			}
		})
	})
}

// begin starts the round in the turn of its first request. On a single server the round ends at once.
func (r *usageRound) begin(c *call) {
	r.begun = true
	delete(c.api.nextUsage, c.account)

	var of map[ident.Group]usage // fallback for streams whose leader does not answer
	if !c.api.guarded(c.subject, func() { of = c.api.usageHere(c.account) }) {
		r.ended = true
		return
	}
	c.gatherUsage(of, func(requests jsapi.APIStats) {
		c.api.guarded(c.subject, func() {
			r.stats = new(c.api.account(c.account, of))
			r.stats.API = requests
		})
		r.ended = true
		for _, waiter := range r.waiting {
			waiter.inTurnIfWanted(func() { r.answer(waiter) })
		}
	})
}

func (r *usageRound) answer(c *call) {
	c.build(func() (any, *jsapi.Error) {
		if r.stats == nil {
			return nil, defect()
		}
		return jsapi.AccountInfoResponse{Response: c.response(), AccountStats: r.stats}, nil
	})
}

// gatherUsage asks the leaders of the account's streams for their usage, and enters it into of. It then calls done with the sum of the
// requests that each server has answered for the account.
func (c *call) gatherUsage(of map[ident.Group]usage, done func(jsapi.APIStats)) {
	requests := jsapi.APIStats{Level: jsapi.APILevel}
	add := func(list []usage) {
		for _, u := range list {
			if u.API != nil {
				requests.Total += u.API.Total
				requests.Errors += u.API.Errors
			} else if known, ok := of[u.Group]; !ok || known.Index <= u.Index {
				of[u.Group] = u
			}
		}
	}
	if !c.api.clustered() {
		done(c.api.Stats(c.account))
		return
	}
	servers := c.backend.Servers()
	waiting := len(servers)
	for _, server := range servers {
		q := &Query{Topic: QueryUsage, Server: server, Account: c.account, WaitNanos: usageWaitNanos}
		c.backend.Query(q, func(answer []byte) {
			var list []usage
			if answer != nil && json.Unmarshal(answer, &list) == nil {
				add(list)
			}
			waiting--
			if waiting == 0 {
				done(requests)
			}
		})
	}
}

// usageHere returns the usage of the account's streams that have a replica on this node, from locally applied state.
func (a *API) usageHere(account string) map[ident.Group]usage {
	streams := a.backend.Catalog().Streams(account)
	a.backend.Charge(account, cost.Of(len(streams), cost.Usage))
	of := make(map[ident.Group]usage, len(streams))
	for _, entry := range streams {
		if s, ok := a.backend.Stream(entry.Group); ok {
			of[entry.Group] = a.usageOf(entry, s)
		}
	}
	return of
}

// usageOf returns the usage of one stream.
func (a *API) usageOf(entry *meta.Stream, s Stream) usage {
	state := s.State()
	u := usage{Group: entry.Group, Index: s.Applied(), Bytes: state.Bytes, Consumers: state.Consumers}
	if limits, ok := a.backend.Limits(entry.Account); ok && limits.Account.Tiers != nil {
		a.backend.Charge(entry.Account, cost.Of(state.Consumers, cost.Examine))
		for _, c := range s.Consumers() {
			if tier := c.Config().TierOn(s.Config()); tier < s.Config().Replicas {
				u.InLowerTiers[tier]++
			}
		}
	}
	return u
}

// account returns the JetStream usage and limits of the account. Each replica of a stream counts.
func (a *API) account(account string, of map[ident.Group]usage) jsapi.AccountStats {
	stats := jsapi.AccountStats{Domain: a.config.Domain}
	if limits, ok := a.backend.Limits(account); ok {
		stats.Limits = limits.Account
	}
	catalog := a.backend.Catalog()
	if stats.Limits.Tiers != nil {
		stats.Tiers = a.tiers(account, of, stats.Limits.Tiers)
		stats.Limits = jsapi.AccountLimits{}
	}
	stats.ReservedMemory, stats.ReservedStore = catalog.Reserved(account)
	for _, entry := range catalog.Streams(account) {
		stats.Streams++
		u := of[entry.Group]
		stats.Consumers += u.Consumers
		bytes := u.Bytes * uint64(max(entry.Config.Replicas, 1))
		if entry.Config.Storage == jsapi.MemoryStorage {
			stats.Memory += bytes
		} else {
			stats.Store += bytes
		}
	}
	return stats
}

// tiers returns the same for each tier of an account that has some. What a stream holds counts for each replica here.
func (a *API) tiers(account string, of map[ident.Group]usage, limits map[string]jsapi.AccountLimits) map[string]jsapi.Tier {
	tiers := make(map[string]jsapi.Tier, len(limits))
	for name, l := range limits { // order-free: each by itself
		tiers[name] = jsapi.Tier{Limits: l}
	}
	for _, entry := range a.backend.Catalog().Streams(account) {
		name, u := jsapi.TierName(entry.Config.Replicas), of[entry.Group]
		t := tiers[name]
		t.Streams++
		t.Consumers += u.Consumers
		for replicas, n := range u.InLowerTiers {
			lowerName := jsapi.TierName(replicas)
			if _, granted := limits[lowerName]; granted && lowerName != name {
				lower := tiers[lowerName]
				t.Consumers, lower.Consumers = t.Consumers-n, lower.Consumers+n
				tiers[lowerName] = lower
			}
		}
		bytes, reserved := u.Bytes*uint64(max(entry.Config.Replicas, 1)), uint64(max(entry.Config.MaxBytes, 0))
		if entry.Config.Storage == jsapi.MemoryStorage {
			t.Memory, t.ReservedMemory = t.Memory+bytes, t.ReservedMemory+reserved
		} else {
			t.Store, t.ReservedStore = t.Store+bytes, t.ReservedStore+reserved
		}
		tiers[name] = t
	}
	return tiers
}

// usage answers QueryUsage: the account's requests to this node, and the usage of its streams that this node leads.
func (a *API) usage(account string) []usage {
	list := []usage{{API: new(a.Stats(account))}}
	for _, entry := range a.backend.Catalog().Streams(account) {
		if a.backend.Leads(entry.Group) {
			if s, ok := a.backend.Stream(entry.Group); ok {
				list = append(list, a.usageOf(entry, s))
			}
		}
	}
	a.backend.Charge(account, cost.Of(len(list), cost.Usage))
	return list
}

package multiraft

import (
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/fairshare"
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/quota"
)

// Account combines the clients of an account with its JetStream limits and usage.
type Account struct {
	bridge.Account
	limits *jsapi.Limits // nil without JetStream
	// used[0] is the storage used by all streams, counting every replica. With tiered limits, used[n] covers the streams with n replicas,
	// each counted once.
	used [jsapi.ReplicasMax + 1]quota.Sum
	// tiers[n] are the limits for streams with n replicas; nil without tiered limits.
	tiers   []*jsapi.Limits
	syncs   journal.SyncAccount
	applied fairshare.ApplyAccount
}

// Limits returns the account's JetStream limits, or nil without JetStream. The caller must not modify them.
func (a *Account) Limits() *jsapi.Limits { return a.limits }

// SetLimits sets the account's JetStream limits; nil disables JetStream for it.
func (a *Account) SetLimits(limits *jsapi.Limits) {
	a.limits = limits
	a.tiers = nil
	if limits == nil || limits.Account.Tiers == nil {
		return
	}
	a.tiers = make([]*jsapi.Limits, jsapi.ReplicasMax+1)
	for replicas := range a.tiers {
		tier, err := limits.For(replicas)
		if err != nil {
			tier = new(jsapi.Limits) // streams without a tier accept no messages
		}
		a.tiers[replicas] = tier
	}
}

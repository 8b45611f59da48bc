package host

import (
	"sync"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/shares"
	"weir/transport/wire"
)

// turns has the clients of an account that keeps the engine busy wait, so that others are served in time. Host.mu guards it. While all
// clients are in one account it has nothing to do.
type turns struct {
	shares   shares.Shares
	account  string // for which the engine works since then, "" for none
	since    int64
	admitted bool                   // that work has waited for its turn
	queues   map[string]*sync.Mutex // by account; held by the reader that waits for the account's next turn, others wait for that one
}

const (
	// restMax is how long a reader waits before it looks again whether it still has to.
	restMax = 10 * time.Millisecond
	// sharedOpsMax bounds the operations that are carried out at once for a client while clients of other accounts are served.
	sharedOpsMax = 64
	// yieldAlone and yieldClustered are shares.Yield. They leave an account at least a sixth of the engine's time. In a cluster a third of
	// that is admitted, because replicas and remote interest repeat the work on other servers.
	yieldAlone     = 4
	yieldClustered = 16
)

// measureAccounts prepares the host for measuring how long the engine works for each account, while there are several.
func (h *Host) measureAccounts(config *engine.Config) {
	h.turns.queues = map[string]*sync.Mutex{}
	h.turns.shares.Yield = yieldAlone
	if config.Cluster.Name != "" {
		h.turns.shares.Yield = yieldClustered
	}
	config.WorkFor, config.Rest = h.workFor, h.rest
}

// rest returns how many nanoseconds an account has to wait for its next turn.
func (h *Host) rest(account string) int64 {
	if !h.turns.shares.MayRest(account) {
		return 0 // saves reading the clock
	}
	return h.turns.shares.Rest(account, (*clock)(h).Now().Mono)
}

// workFor charges the account for which the engine has worked until now. The engine calls it.
func (h *Host) workFor(account string, admitted bool) {
	t, now := &h.turns, (*clock)(h).Now().Mono
	switch {
	case t.account == "":
	case t.admitted:
		t.shares.ChargeAdmitted(t.account, now, now-t.since)
	default:
		t.shares.Charge(t.account, now, now-t.since)
	}
	t.account, t.since = account, now
	t.admitted = admitted
}

// takeTurn waits until the account of a client may use the engine, and returns what may be done at once of its operations. Host.mu is held
// before and after, but not meanwhile.
func (h *Host) takeTurn(id event.ConnID, ops []wire.Op) []wire.Op {
	t := &h.turns
	if !h.node.Engine().Shared() {
		return ops
	}
	if isConnect(ops[0]) {
		return ops[:1] // what follows may be for another account
	}
	if account := h.node.Engine().Broker().AccountOf(id); h.awaitTurn(account) || t.shares.Shared(account, (*clock)(h).Now().Mono) {
		return ops[:min(len(ops), sharedOpsMax)]
	}
	return ops
}

// awaitTurn waits until an account may use the engine, and reports whether it had to. Host.mu is held before and after, but not
// meanwhile. Of the readers of one account that have to wait only one at a time competes with those of others.
func (h *Host) awaitTurn(account string) (rested bool) {
	t := &h.turns
	if account == "" || h.rest(account) == 0 {
		return false
	}
	queue := t.queues[account]
	if queue == nil {
		queue = &sync.Mutex{}
		t.queues[account] = queue
	}
	h.mu.Unlock()
	queue.Lock()
	defer queue.Unlock()
	h.mu.Lock()
	// Work that is charged meanwhile does not extend the wait: other servers could keep the account in debt forever.
	until := (*clock)(h).Now().Mono + h.rest(account)
	for !h.ended {
		rest := min(h.rest(account), until-(*clock)(h).Now().Mono)
		if rest <= 0 {
			return true
		}
		h.mu.Unlock()
		time.Sleep(min(time.Duration(rest), restMax))
		h.mu.Lock()
	}
	return true
}

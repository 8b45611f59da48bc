package host

import (
	"sync"
	"sync/atomic"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// turns throttles accounts that use much engine time, so that others are served promptly. It is inactive while all clients share one
// account. Host.mu guards it; readers that share that lock take routing too.
type turns struct {
	shares   fairshare.Usage
	account  string // the account being charged, or ""
	since    int64
	admitted bool                   // the current work had to wait for its turn
	queues   map[string]*sync.Mutex // by account; only the holder waits for the next turn, other readers queue behind it

	// contested says that several accounts were active at the last charge. It may be read without a lock.
	contested atomic.Bool

	routing     sync.Mutex
	routedUntil map[string]int64 // by account: monotonic time up to which its routing is charged
}

const (
	// restMax is the longest sleep before a throttled reader checks again.
	restMax = 10 * time.Millisecond
	// sharedOpsMax bounds a client's operations per step while other accounts are active.
	sharedOpsMax = 64
	// yieldAlone and yieldClustered are fairshare.Yield. They leave an account at least a sixth of the engine's time. In a cluster a third of
	// that is admitted, because replicas and remote interest repeat the work on other servers.
	yieldAlone     = 4
	yieldClustered = 16
)

// measureAccounts enables per-account measurement of engine time.
func (h *Host) measureAccounts(config *engine.Config) {
	h.turns.queues = map[string]*sync.Mutex{}
	h.turns.routedUntil = map[string]int64{}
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
	if t.account != "" {
		t.contested.Store(t.shares.Shared(t.account, now))
	}
	t.account, t.since = account, now
	t.admitted = admitted
}

// takeTurn waits until the account of a client may use the engine, and returns how many operations of its input to run now. Host.mu is held,
// and released while waiting.
func (h *Host) takeTurn(in *event.Input) int {
	if n := h.turnAtOnce(in); n > 0 {
		return n
	}
	h.awaitTurn(h.node.Engine().Broker().AccountOf(in.Conn))
	return min(operationsOf(in), sharedOpsMax)
}

// turnAtOnce is takeTurn, but returns 0 instead of waiting.
func (h *Host) turnAtOnce(in *event.Input) int {
	n := operationsOf(in)
	if !h.node.Engine().Shared() {
		return n
	}
	if in.Kind == event.Ops && isConnect(in.Ops[0]) || in.Kind == event.Packets && in.Packets[0].Type == mqttwire.CONNECT {
		return 1 // later operations may belong to another account
	}

	switch account := h.node.Engine().Broker().AccountOf(in.Conn); {
	case account != "" && h.rest(account) > 0:
		return 0
	case h.turns.shares.Shared(account, (*clock)(h).Now().Mono):
		return min(n, sharedOpsMax)
	}
	return n
}

// awaitTurn waits until an account may use the engine. Host.mu is held, and released while waiting. Only one reader per account
// competes at a time.
func (h *Host) awaitTurn(account string) {
	t := &h.turns
	if account == "" || h.rest(account) == 0 {
		return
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
	for !h.phase().Draining() {
		rest := min(h.rest(account), until-(*clock)(h).Now().Mono)
		if rest <= 0 {
			return
		}
		h.mu.Unlock()
		time.Sleep(min(time.Duration(rest), restMax))
		h.mu.Lock()
	}
}

// takeRoutingTurn is takeTurn for a reader that holds Host.mu in shared mode, to route messages without the engine.
func (h *Host) takeRoutingTurn(id ident.Conn, n int) int {
	t, account := &h.turns, h.node.Engine().Broker().AccountOf(id)
	t.routing.Lock()
	rests := h.rest(account) > 0
	contested := t.shares.Shared(account, (*clock)(h).Now().Mono)
	t.routing.Unlock()

	if rests {
		h.mu.RUnlock()
		h.mu.Lock()
		h.awaitTurn(account)
		h.mu.Unlock()
		h.mu.RLock()
	}
	if contested {
		return min(n, sharedOpsMax)
	}
	return n
}

// chargeRouting charges an account for keeping the engine waiting since a monotonic time. Time in which several of its readers have routed
// counts once. Host.mu is held in shared mode.
func (h *Host) chargeRouting(account string, since int64) {
	t := &h.turns
	t.routing.Lock()
	defer t.routing.Unlock()

	now := (*clock)(h).Now().Mono
	t.shares.ChargeAdmitted(account, now, now-max(since, t.routedUntil[account]))
	t.routedUntil[account] = now
	t.contested.Store(t.shares.Shared(account, now))
	h.node.Engine().NoteRouted(account, now)
}

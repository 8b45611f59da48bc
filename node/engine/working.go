package engine

import (
	"weir/node/groups"
	"weir/node/turns"
	"weir/transport/peerwire"
)

// workFor charges the following work to an account; nil for none.
func (e *Engine) workFor(a *groups.Account) {
	if a != e.meter.account && e.shared {
		e.meter.begin(a, false)
	}
}

// meter attributes the engine's time to accounts.
type meter struct {
	e       *Engine
	account *groups.Account // being served; nil for none
}

// admit is workFor for work that has waited for the account's turn.
func (m *meter) admit(a *groups.Account) {
	if m.e.shared {
		m.begin(a, true)
	}
}

// frame is workFor for the account that caused a frame of another server.
func (m *meter) frame(f *peerwire.Frame) {
	if !m.e.shared {
		return
	}
	a := m.e.accountNamed[string(f.Account)]
	if g := m.e.groups.Get(f.Group); a == nil && g != nil {
		a = g.Account
	}
	m.e.workFor(a)
}

// generated charges for a message that a stream produces by itself, and holds the stream back while its account has to rest. Schedules, or
// streams that feed each other in a ring, have no client connection that could be slowed down.
func (m *meter) generated(by *groups.Group) {
	e := m.e
	if !e.shared || by == nil || by.Replica == nil {
		return
	}
	e.turns.Charge(by.Account.Name(), e.now.Mono, turns.DeliveryNanos)
	if rest := e.turns.Rest(by.Account.Name(), e.now.Mono); rest > 0 {
		by.Replica.Proposals.Pause(e.now.Mono + rest)
	}
}

func (m *meter) begin(a *groups.Account, admitted bool) {
	m.account = a
	name := ""
	if a != nil {
		name = a.Name()
		m.e.turns.Serve(name, m.e.now.Mono)
	}
	if report := m.e.config.WorkFor; report != nil {
		report(name, admitted)
	}
}

// Shared reports whether several accounts compete for the engine's time. Only then is Config.WorkFor called.
func (e *Engine) Shared() bool { return e.shared }

// takesTurns reports whether there may be more than one account besides the system account.
func (c *Config) takesTurns() bool {
	count := 0
	for i := range c.Accounts {
		if c.Accounts[i].Name != c.SystemAccount {
			count++
		}
	}
	return count > 1 || c.Claims
}

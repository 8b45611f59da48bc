package engine

import "weir/node/groups"

// workFor charges the following work to an account; nil for none.
func (e *Engine) workFor(a *groups.Account) {
	if a == e.working || !e.shared {
		return
	}
	e.working = a
	name := ""
	if a != nil {
		name = a.Name()
		e.turns.Serve(name, e.now.Mono)
	}
	if e.config.WorkFor != nil {
		e.config.WorkFor(name)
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

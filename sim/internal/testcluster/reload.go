package testcluster

import (
	"slices"

	"weir/node/config"
	"weir/node/embedded/translate"
	"weir/node/event"
	"weir/sim/internal/machines"
	"weir/sim/internal/sched"
)

// Reload implements weirtest.Cluster.Reload.
func (c *Cluster) Reload(file string) {
	c.t.Helper()
	if err := c.reloadWith(&configFile{name: file}, c.rules.Load().settings); err != nil {
		c.t.Fatalf("weirtest: reload %s: %v", file, err)
	}
}

func (c *Cluster) reloadWith(file *configFile, settings machines.Settings) error {
	next, err := c.loadRules(file, settings)
	if err == nil {
		_, err = config.Compare(&c.rules.Load().given, &next.given)
	}
	if err != nil {
		return err
	}
	c.do(func() {
		c.noteFault("reload")
		c.rules.Store(next)
		for _, s := range c.servers {
			s.push(sched.Event{At: c.now, Kind: evReload})
		}
	})
	return nil
}

// reload applies the cluster's present rules, as node/host does.
func (s *server) reload() {
	if s.shutdown != nil {
		return
	}
	r, e := s.c.rules.Load(), s.node.Engine()
	removed := slices.DeleteFunc(slices.Clone(s.rules.accounts), func(account string) bool { return slices.Contains(r.accounts, account) })
	s.rules = r
	change := translate.Reload(&r.given, r.engine.Accounts)
	change.Users, change.HoldVersion = r.engine.Auth, r.engine.HoldVersion
	change.Judgements = s.judgeAgain(change.Users)

	e.SetLimits(&r.engine.JetStream)
	e.SetAccounts(r.engine.Accounts, r.engine.Shared)
	e.RemoveAccounts(removed)
	s.step(event.Input{Kind: event.Reloaded, Reload: &change})
	s.learnGreeting()
	s.updateRemotes()
}

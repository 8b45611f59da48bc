package multiraft

import (
	"testing"

	"weir/model/command"
	"weir/model/meta"
)

func TestHoldDelaysOnlyItsOwnAccountAndOnlyUntilItEnds(t *testing.T) {
	for _, c := range []struct {
		name, account string
		left          int64
		held          bool
	}{
		{name: "a hold", account: globalAccount, left: 1, held: true},
		{name: "a hold that has ended", account: globalAccount},
		{name: "a hold of another account", account: "other", left: 1},
	} {
		s := withStream(t)
		g := s.byID[meta.FirstGroup]
		before := g.Replica.LastIndex()
		s.proposer.HoldProposals(c.account, s.step.Mono+c.left)
		s.Propose(g, &command.Command{Kind: command.Tick}, nil)
		s.flush()
		if held := g.Replica.LastIndex() == before; held != c.held {
			t.Errorf("with %s, the command waits: %t, want %t", c.name, held, c.held)
		}
	}
}

package leader

import (
	"fmt"
	"maps"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/mqtt"
	"weir/node/event"
	"weir/spec/ident"
)

// A gateway discards the will of a client that loses the permission for it. That does not reach a will that waits for its delay, or whose
// gateway is gone. The leader withdraws those, by the permissions that its own server has for their authors.
//
// It leaves the will of a working connection to the gateway, because servers reload at different times, and only the gateway can tell the
// client that its will is gone.

// ReviewWills follows a change of the users of some accounts, or of all if that is nil.
func (l *Leader) ReviewWills(accounts []string) {
	for _, id := range slices.Sorted(maps.Keys(l.streams)) {
		if ls := l.led(id); ls != nil && (accounts == nil || slices.Contains(accounts, ls.group.Entry.Account)) {
			ls.reviewWills(true)
		}
	}
}

// reviewWills finds the forbidden wills, and withdraws those without a connection. After a reload it also looks at the others, whose
// connections may end before their own servers have reloaded.
func (ls *ledStream) reviewWills(reloaded bool) {
	table := ls.group.Stream.MQTT()
	if table == nil {
		return
	}

	ls.forbiddenWills = nil
	for s := range table.AuthoredWills() {
		if (reloaded || !s.Connected()) && ls.forbids(s) {
			ls.forbiddenWills = append(ls.forbiddenWills, s.ClientID())
		}
	}
	ls.watchWills()
}

// watchWills withdraws the forbidden wills whose connections have ended. A will stays listed until it is gone, since a proposal can fail.
func (ls *ledStream) watchWills() {
	table := ls.group.Stream.MQTT()
	ls.forbiddenWills = slices.DeleteFunc(ls.forbiddenWills, func(clientID string) bool {
		s := table.Session(clientID)
		switch {
		case s == nil || s.WillAuthor() == "":
			return true
		case s.Connected():
			return false
		case !ls.forbids(s): // it is the will of a later connection
			return true
		}
		ls.withdrawWill(s)
		ls.leader.armCheck()
		return false
	})
}

// withdrawWillsOf precedes the command that ends the connections of a gateway, and so publishes their wills.
func (ls *ledStream) withdrawWillsOf(gateway *mqtt.Gateway) {
	for _, conn := range gateway.Conns() {
		if s := gateway.Session(conn); s.WillAuthor() != "" && ls.forbids(s) {
			ls.withdrawWill(s)
		}
	}
}

// expectClient precedes each Connect of a server. The first one ends the connections of its former run.
func (ls *ledStream) expectClient(server ident.Server) {
	a, table := ls.attachment(server), ls.group.Stream.MQTT()
	if a == nil || a.hadClient || table == nil {
		return
	}
	a.hadClient = true
	if former := table.GatewayOf(mqtt.GatewayID{Server: server, FormerRun: true}); former != nil {
		ls.withdrawWillsOf(former)
	}
}

func (ls *ledStream) forbids(s *mqtt.Session) bool {
	return ls.leader.ForbidsWill(ls.group.Entry.Account, s.WillAuthor(), s.Will())
}

func (ls *ledStream) withdrawWill(s *mqtt.Session) {
	if !ls.canProposeControl() {
		return
	}

	clientID, to := s.ClientID(), s.Will().Subject
	ls.leader.Groups.Propose(ls.group, new(command.MQTTControlArgs{Control: s.WithdrawWill()}.Command()), func(result *effect.Effect) {
		if result != nil && result.Count > 0 {
			ls.leader.Step.Log(event.Warn, fmt.Sprintf("MQTT: the will of client %.256q of account %q is discarded, because its user may "+
				"no longer publish it to %.256q", clientID, ls.account, to))
		}
	})
}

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
	for _, id := range slices.Sorted(maps.Keys(l.hubs)) {
		if h := l.hub(id); h != nil && (accounts == nil || slices.Contains(accounts, h.group.Entry.Account)) {
			h.reviewWills(true)
		}
	}
}

// reviewWills finds the forbidden wills, and withdraws those without a connection. After a reload it also looks at the others, whose
// connections may end before their own servers have reloaded.
func (h *hub) reviewWills(reloaded bool) {
	table := h.group.Stream.MQTT()
	if table == nil {
		return
	}

	h.forbiddenWills = nil
	for s := range table.AuthoredWills() {
		if (reloaded || !s.Connected()) && h.forbids(s) {
			h.forbiddenWills = append(h.forbiddenWills, s.ClientID())
		}
	}
	h.watchWills()
}

// watchWills withdraws the forbidden wills whose connections have ended. A will stays listed until it is gone, since a proposal can fail.
func (h *hub) watchWills() {
	table := h.group.Stream.MQTT()
	h.forbiddenWills = slices.DeleteFunc(h.forbiddenWills, func(clientID string) bool {
		s := table.Session(clientID)
		switch {
		case s == nil || s.WillAuthor() == "":
			return true
		case s.Connected():
			return false
		case !h.forbids(s): // it is the will of a later connection
			return true
		}
		h.withdrawWill(s)
		h.leader.armCheck()
		return false
	})
}

// withdrawWillsOf precedes the command that ends the connections of a gateway, and so publishes their wills.
func (h *hub) withdrawWillsOf(gateway *mqtt.Gateway) {
	for _, conn := range gateway.Conns() {
		if s := gateway.Session(conn); s.WillAuthor() != "" && h.forbids(s) {
			h.withdrawWill(s)
		}
	}
}

// expectClient precedes each Connect of a server. The first one ends the connections of its former run.
func (h *hub) expectClient(server ident.Server) {
	a, table := h.attachment(server), h.group.Stream.MQTT()
	if a == nil || a.hadClient || table == nil {
		return
	}
	a.hadClient = true
	if former := table.Gateway(mqtt.FormerRun(server)); former != nil {
		h.withdrawWillsOf(former)
	}
}

func (h *hub) forbids(s *mqtt.Session) bool {
	return h.leader.ForbidsWill(h.group.Entry.Account, s.WillAuthor(), s.Will())
}

func (h *hub) withdrawWill(s *mqtt.Session) {
	if !h.controllable() {
		return
	}

	clientID, to := s.ClientID(), s.Will().Subject
	h.leader.Groups.Propose(h.group, new(command.MQTTControlArgs{Control: s.WithdrawWill()}.Command()), func(result *effect.Effect) {
		if result != nil && result.Count > 0 {
			h.leader.Step.Log(event.Warn, fmt.Sprintf("MQTT: the will of client %.256q of account %q is discarded, because its user may "+
				"no longer publish it to %.256q", clientID, h.account, to))
		}
	})
}

package leafqueue

import (
	"iter"
	"slices"

	"weir/model/mqtt"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/node/mqtt/internal/handover"
	"weir/node/mqtt/internal/imports"
	"weir/node/multiraft"
	"weir/spec/assert"
)

// This file has the state that all leaf connections (links) of one account share on one server.
//
// The queues of an account's links are stored in its session table, a state machine that Raft replicates and whose
// leader may be on another server. A server talks to that leader through one gateway for each account. The gateway
// submits operations in order, and reports each outcome once it is committed.
//
// So if a hub's server has 300 links of the account FLEET, it has one Account and one gateway for them all:
//
//	link north --+
//	link south --+--> Account FLEET --> gateway --> leader of FLEET's session table
//	link ...   --+
//
// Each link uses its queue through a hold (hold.go). The Account counts the holds and their operations, and passes on
// what the gateway reports for all of them: a new leader, room for more operations, or the loss of the table.

// Account is what the links of one account share on this server.
type Account struct {
	ends *Ends
	name string
	// links are this server's ends of the account's links.
	links []*end
	// assessment says whether the account can have queues, and which messages its streams want; see readiness.go.
	assessment

	// gateway and imports are nil until Bind, so that a link which carries no MQTT messages costs no gateway. They are
	// never nil for an account that has a hold. imports is the way to the account's MQTT sessions for messages that are
	// in no link's queue, such as those at QoS 0.
	gateway *gateway.Gateway
	imports *imports.Queue

	// activeHolds counts the holds that have a queue or have asked for one. pendingOps counts the unconfirmed
	// operations of all holds, and pendingFilterOps those among them that may change which messages a queue takes.
	//
	//	0 <= pendingFilterOps <= pendingOps
	activeHolds                  int
	pendingOps, pendingFilterOps int
	// parked names the streams that could not take messages from links, so that those now wait in the table
	// (parking.go). The leader reports a change before it confirms the operation that has caused it, so parked is never
	// older than the last confirmed operation.
	parked gatewaywire.ParkedStreams
	// blocked are the links that wait for this account's gateway to have room, or to confirm messages. A link of
	// another account can be among them, if this account imports its messages.
	blocked []*end
}

// account returns the state of an account, which it creates if necessary.
func (es *Ends) account(name string) *Account {
	a := es.accounts[name]
	if a == nil {
		a = &Account{ends: es, name: name}
		es.accounts[name] = a
	}
	return a
}

// Bind is called by the MQTT service when it has created the gateway of an account, and its queue of imports. From then
// on, the service reports the gateway's events to the returned Account, by Attached, Parked, Unblocked and Abandon.
func (es *Ends) Bind(g *gateway.Gateway, q *imports.Queue) *Account {
	a := es.account(g.Account.Name())
	assert.True(a.gateway == nil, "an account gets one gateway")
	a.gateway, a.imports = g, q
	return a
}

// Unbind forgets an account that has a gateway. It returns false, and changes nothing, while a link or a hold may still
// refer to it.
func (es *Ends) Unbind(name string) bool {
	a := es.accounts[name]
	hasLinks := len(a.links) > 0 || len(a.blocked) > 0
	hasHolds := a.activeHolds > 0 || a.pendingOps > 0
	awaitsCleanup := slices.Contains(es.unlinked, a)
	if hasLinks || hasHolds || awaitsCleanup {
		return false
	}
	delete(es.accounts, name)
	return true
}

// withGateway makes sure that the account has a gateway, and returns the account.
func (a *Account) withGateway() *Account {
	if a.gateway == nil {
		a.ends.host.OpenGateway(a.name) // calls Bind, which sets a.gateway
	}
	return a
}

// Busy counts the holds that have a queue or have asked for one, and the unconfirmed operations of all holds.
func (a *Account) Busy() (holds, operations int) { return a.activeHolds, a.pendingOps }

// Attached is called when a leader of the session table has accepted the gateway, at the start and after each change of
// leader.
func (a *Account) Attached() {
	a.parked = gatewaywire.ParkedStreams{} // the new leader reports them anew
	a.ends.ReviewSoon()                    // Account.assess may have waited for the attachment
}

// Parked takes the leader's report of the streams that have parked messages.
func (a *Account) Parked(streams gatewaywire.ParkedStreams) {
	a.parked = streams
	a.ends.ReviewSoon() // the far ends may have to keep the messages of a stream, or to send them again
}

// block makes an end wait for Unblocked.
func (a *Account) block(e *end) {
	if !slices.Contains(a.blocked, e) {
		a.blocked = append(a.blocked, e)
	}
}

// Unblocked is called when the gateway has confirmed operations, or may take messages again. It lets the blocked ends
// try again.
func (a *Account) Unblocked() {
	for _, e := range a.blocked {
		e.schedule()
	}
	a.blocked = nil
}

// Abandon is called when the table no longer knows this server's gateway, for example because an operator has replaced
// the table by a backup. All links of the account on this server have then lost their queues, and their pending
// operations will never be confirmed.
func (a *Account) Abandon(abandoned iter.Seq[gateway.Abandoned]) {
	for h := range a.gateway.Conns[*hold]() {
		h.lose()
	}
	// The gateway lists only the holds that have a queue or have asked for one. Any other hold may still wait for an
	// operation.
	for op := range abandoned {
		if h, isOfHold := op.From.(*hold); isOfHold {
			h.abandonOperation()
		}
	}
	a.pendingOps, a.pendingFilterOps = 0, 0
}

// sessionStream returns the stream that holds the account's session table, or nil if the catalog has none.
func (a *Account) sessionStream() *multiraft.Group {
	return a.ends.Groups.Named(a.name, gateway.StreamName)
}

// localTable returns this server's replica of the session table, or nil. It may be behind that of the leader.
func (a *Account) localTable() *mqtt.Table {
	if g := a.sessionStream(); g != nil && g.Stream != nil {
		return g.Stream.MQTT()
	}
	return nil
}

// tableIfLeader returns the session table if this server is its leader, and otherwise nil.
func (es *Ends) tableIfLeader(account string) *mqtt.Table {
	if g := es.Groups.Named(account, gateway.StreamName); g != nil && g.Leads() {
		return g.Stream.MQTT()
	}
	return nil
}

// capturingStream returns the stream that captures a subject, or nil. The account must have its gateway.
func (a *Account) capturingStream(subject []byte) *multiraft.Group {
	return handover.Capturer(a.ends.Groups, a.gateway.Core, subject)
}

package leafqueue

import (
	"slices"

	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/node/mqtt/internal/imports"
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
// Each link uses its queue through a handle (handle.go). The Account counts the handles and their operations, so that
// it is not forgotten while any of them refers to it. This file has that lifecycle:
//
//	created by the first link --Bind--> has a gateway --Unbind--> forgotten
//
// accountevents.go has what the gateway reports to an Account.

// Account is what the links of one account share on this server.
type Account struct {
	server *Server
	name   string
	// links are the account's leaf connections on this server.
	links []*link
	// assessment says whether the account can have queues, and which messages its streams want; see readiness.go.
	assessment

	// gateway and imports are nil until Bind, so that a link which carries no MQTT messages costs no gateway. They are
	// never nil for an account that has a handle. imports is the way to the account's MQTT sessions for messages that
	// are in no link's queue, such as those at QoS 0.
	gateway *gateway.Gateway
	imports *imports.Queue

	// activeHandles counts the handles that have a queue or have asked for one. pendingOps counts the unconfirmed
	// operations of all handles, and pendingFilterOps those among them that may change which messages a queue takes.
	//
	//	0 <= pendingFilterOps <= pendingOps
	//
	// A queueHandle changes these counts when it takes or releases its queue, and with each operation.
	activeHandles                int
	pendingOps, pendingFilterOps int
	// parkedStreams names the streams that could not take messages from links, so that those now wait in the table
	// (parking.go). The leader reports a change before it confirms the operation that has caused it, so the list is
	// never older than the last confirmed operation.
	parkedStreams gatewaywire.ParkedStreams
	// blockedLinks are the links that wait for this account's gateway to have room, or to confirm messages. A link of
	// another account can be among them, if this account imports its messages.
	blockedLinks []*link
}

// account returns the state of an account, which it creates if necessary.
func (srv *Server) account(name string) *Account {
	a := srv.accounts[name]
	if a == nil {
		a = &Account{server: srv, name: name}
		srv.accounts[name] = a
	}
	return a
}

// Bind is called by the MQTT service when it has created the gateway of an account, and its queue of imports. From then
// on, the service reports the gateway's events to the returned Account, by Attached, SetParkedStreams, Unblocked and
// Abandon.
func (srv *Server) Bind(g *gateway.Gateway, q *imports.Queue) *Account {
	a := srv.account(g.Account.Name())
	assert.True(a.gateway == nil, "an account gets one gateway")
	a.gateway, a.imports = g, q
	return a
}

// Unbind forgets an account that has a gateway. It returns false, and changes nothing, while a link or a handle may
// still refer to it.
func (srv *Server) Unbind(name string) bool {
	a := srv.accounts[name]
	hasLinks := len(a.links) > 0 || len(a.blockedLinks) > 0
	hasHandles := a.activeHandles > 0 || a.pendingOps > 0
	awaitsCleanup := slices.Contains(srv.unlinkedAccounts, a)
	if hasLinks || hasHandles || awaitsCleanup {
		return false
	}
	delete(srv.accounts, name)
	return true
}

// ensureGateway creates the account's gateway, unless it has one.
func (a *Account) ensureGateway() {
	if a.gateway == nil {
		a.server.host.OpenGateway(a.name) // calls Bind, which sets a.gateway
	}
}

// Busy counts the handles that have a queue or have asked for one, and the unconfirmed operations of all handles.
func (a *Account) Busy() (handles, operations int) { return a.activeHandles, a.pendingOps }

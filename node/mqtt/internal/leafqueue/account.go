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
// Each link has a queue of MQTT messages for its far end. The queues are stored in the account's session table, a state
// machine that Raft replicates and whose leader may be on another server. A server talks to that leader through one
// client for each account, called a gateway (unrelated to NATS gateways). The gateway submits operations in order, and
// reports each outcome once it is committed.
//
// So if a hub's server has 300 links of the account FLEET, it has one Account and one gateway for them all:
//
//	link north --+
//	link south --+--> Account FLEET --> gateway --> leader of FLEET's session table
//	link ...   --+
//
// A link claims its queue with a handle (handle.go). The Account counts the handles and their operations, so that it is
// not forgotten while any of them refers to it. An Account is created when it is first needed, usually by a link:
//
//	no gateway     --Bind-->                          has a gateway
//	no gateway     --its last link has closed-->      forgotten (Server.forgetUnlinked)
//	has a gateway  --Unbind, once nothing uses it-->  forgotten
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
	// never nil for an account that has a handle.
	gateway *gateway.Gateway
	// imports gives the account's MQTT sessions the messages that come neither from its own MQTT clients nor from a
	// link's queue. Examples are the messages of other accounts, and those that cross a link at QoS 0.
	imports *imports.Queue

	// activeHandles counts the handles that have a queue or have asked for one. pendingOps counts the unconfirmed
	// operations of all handles, and pendingFilterOps those among them that may change which messages a queue takes.
	//
	//	0 <= pendingFilterOps <= pendingOps
	//
	// A queueHandle changes these counts when it takes or releases its queue, and with each operation.
	activeHandles                int
	pendingOps, pendingFilterOps int
	// parkedStreams names the streams that have parked messages, which wait in the table until their stream has room.
	// The leader updates this list before it confirms the operation that has changed it. A link relies on that order,
	// so that no message bypasses one that the link has just parked (parking.go).
	parkedStreams gatewaywire.ParkedStreams
	// blockedLinks are the links that wait for this account's gateway to have room, or to confirm messages. A link of
	// another account can be among them, if this account imports its messages.
	blockedLinks []*link
}

// ensureAccount returns the state of an account, which it creates if necessary.
func (srv *Server) ensureAccount(name string) *Account {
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
	a := srv.ensureAccount(g.Account.Name())
	assert.True(a.gateway == nil, "an account gets one gateway")
	a.gateway, a.imports = g, q
	return a
}

// Unbind tries to forget an account, for which Bind must have been called. It returns false, and changes nothing, while
// anything in this package still refers to the Account.
func (srv *Server) Unbind(name string) bool {
	a := srv.accounts[name]
	hasLinks := len(a.links) > 0 || len(a.blockedLinks) > 0
	hasHandles := a.activeHandles > 0 || a.pendingOps > 0
	awaitsCleanup := slices.Contains(srv.unlinkedAccounts, a) // Server.forgetUnlinked has yet to visit the account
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

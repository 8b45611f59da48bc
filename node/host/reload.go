package host

import (
	"fmt"
	"slices"
	"time"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/cluster"
	"weir/node/host/remotes"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// Change holds the reloadable settings.
type Change struct {
	// Clients is passed to the node. The host completes its Advertised with the addresses of its ports.
	Clients event.Reload
	// Accounts lists all accounts, Shared their exports, imports and mappings.
	Accounts []engine.Account
	Shared   []exports.Account
	// Removed lists the accounts to release; see engine.Engine.RemoveAccounts.
	Removed []string
	// JetStream holds the server-wide limits; nil keeps them.
	JetStream *engine.JetStream
	// Guard holds the TLS settings for new clients, or nil.
	Guard *tcp.Guard
	// WebGuard and MQTTGuard are the same for WebSockets and for the MQTT port.
	WebGuard, MQTTGuard *tcp.Guard
	// LeafNodes replaces the settings for leaf nodes, except for the address; nil keeps them.
	LeafNodes *LeafNodes
	// Fences replaces those of the ports, at the same moment as the logins in Clients.
	Fences Fences
	// Unlink lists deleted accounts, whose remotes are not dialed.
	Unlink []string
	// WriteDeadline bounds writes to new clients.
	WriteDeadline time.Duration
	// WritePolicy says when they have missed it.
	WritePolicy tcp.WritePolicy
	// Cluster replaces the routes, their credentials and certificates, and the advertised address; nil keeps them.
	Cluster *cluster.Options
	// Trace configures the protocol trace, which the level of the log enables.
	Trace TraceOptions
}

// Reload applies a change. When it returns, clients that are no longer authorized have been sent an error.
func (h *Host) Reload(change Change) {
	if users := change.Clients.Users; users != nil {
		change.Clients.Judgements = h.reauthenticate(users, nil)
	}
	h.renewTracer(change.Trace)
	h.mu.Lock()
	h.options.Guard, h.options.WriteDeadline, h.options.Trace = change.Guard, change.WriteDeadline, change.Trace
	h.options.Node.Engine.Limits.AuthTimeoutNanos = change.Clients.AuthTimeoutNanos // for callouts
	h.options.WritePolicy = change.WritePolicy
	h.calloutTags = change.Clients.Tags
	if web := h.options.Web; web != nil {
		next := *web
		next.Guard = change.WebGuard
		h.options.Web = &next
	}
	if mqtt := h.options.MQTT; mqtt != nil {
		h.options.MQTT = &MQTT{Listen: mqtt.Listen, Guard: change.MQTTGuard}
	}
	if change.LeafNodes != nil {
		h.leafs.Store(change.LeafNodes)
	}
	deleted := func(r remotes.Remote) bool { return slices.Contains(change.Unlink, r.Config.Account) }
	h.remotes.Update(slices.DeleteFunc(slices.Clone(h.leafs.Load().Remotes), deleted)) // new links wait for the lock, and so find the new accounts
	h.closeUnpinned()
	closeRemoved := h.mesh.Reload(change.Cluster)
	if h.phase().Draining() {
		h.mu.Unlock()
		return
	}
	defer closeRemoved()
	h.replaceFences(change.Fences)
	outdated := false
	if a := change.Clients.Advertised; a != nil && change.Cluster != nil {
		change.Clients.Advertised = h.completeAdvertised(*a, change.Cluster.NoAdvertise)
		outdated = h.advertise(change.Clients.Advertised)
	}
	if change.JetStream != nil {
		h.node.Engine().SetLimits(change.JetStream)
	}
	h.node.Engine().SetAccounts(change.Accounts, change.Shared)
	h.node.Engine().RemoveAccounts(change.Removed)
	h.stepLocked(0, event.Input{Kind: event.Reloaded, Reload: &change.Clients})
	if outdated {
		h.mesh.Reintroduce()
	}
}

// AccountsChange concerns some accounts of operators.
type AccountsChange struct {
	// Signed are the accounts that are new or replaced, and Accounts is what they may store.
	Signed   []*auth.Account
	Accounts []engine.Account
	// Deleted lists the accounts that lose their users, and Removed those of them to release; see engine.Engine.RemoveAccounts.
	Deleted, Removed []string
	// Shared holds the exports, imports and mappings of all these accounts and of their importers.
	Shared []exports.Account
	// LeafNodes replaces the settings for leaf nodes, of which only the remotes may differ; nil keeps them.
	LeafNodes *LeafNodes
}

// UpdateAccounts is like Reload, at a cost that does not depend on the other accounts or their clients. Calls of the two must not overlap.
func (h *Host) UpdateAccounts(change AccountsChange) {
	reload := event.Reload{Accounts: append([]string{}, change.Deleted...)}
	for _, a := range change.Signed {
		reload.Accounts = append(reload.Accounts, a.Claims.Subject)
	}
	h.mu.Lock()
	users := h.node.Engine().Broker().Sessions().Auth
	h.mu.Unlock()
	reload.Users = users.WithAccounts(change.Signed, change.Deleted)
	reload.Judgements = h.reauthenticate(reload.Users, reload.Accounts)

	h.mu.Lock()
	if h.phase().Draining() {
		h.mu.Unlock()
		return
	}
	if change.LeafNodes != nil {
		h.leafs.Store(change.LeafNodes)
		h.remotes.Update(slices.Clone(change.LeafNodes.Remotes))
	}
	h.node.Engine().UpdateAccounts(change.Accounts, change.Shared)
	h.node.Engine().RemoveAccounts(change.Removed)
	h.stepLocked(0, event.Input{Kind: event.Reloaded, Reload: &reload})
}

// closeUnpinned closes the connections whose certificates are no longer pinned. mu is held.
func (h *Host) closeUnpinned() {
	for _, c := range h.conns {
		if err := h.checkPins(c); err != nil {
			h.options.Log.Info(fmt.Sprintf("%s - Closed by the reload: %v", connName(c), err))
			c.Abandon(wire.TLSHandshakeFailure)
		}
	}
}

package leafqueue

import (
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gatewaywire"
)

// This file handles a site whose leaf connection (link) reaches a hub's server that has no JetStream.
//
// Such a server cannot keep queues of MQTT messages, so on that link messages would be lost in every outage. Other
// servers of the hub may do better. So a site that has a queue rejects each such server once: it closes the link before
// any message has crossed, and dials the hub's next address. If a rejected server answers again, there seems to be no
// better one, and the site stays. For example:
//
//	dials hub-1, which has no JetStream    rejects it
//	dials hub-2, which is down
//	dials hub-1 again                      stays, and messages cross directly, without queues
//
// The hub's queue for the site must then stop collecting messages, or it would send the same messages again when the
// site next reaches hub-2. A queue that has been stopped is called idle, and a request to stop it an idle request. The
// queue is in the hub's replicated table of MQTT sessions, to which hub-1 cannot write. So hub-1 passes the request on:
//
//	site --IdleQueueFrame--> hub-1 --broadcast--> leader of the session table --operation IdleLeaf--> the queue

const (
	// rejectedServersMax ends the search if each dial of one address reaches a different server, as behind a load
	// balancer.
	rejectedServersMax = 8
	// idleRequestInterval is the time between two idle requests of a site. The request is repeated because it has no
	// effect while the session table has no leader, or while the previous link still holds the queue.
	idleRequestInterval = time.Second
	// idleForwardInterval limits how often a leaf node can make the hub's server broadcast. It is shorter than
	// idleRequestInterval, so that a frame is not ignored just because its predecessor was delayed.
	idleForwardInterval = idleRequestInterval / 2
)

// remoteKey identifies a remote, which is an entry of the configuration by which this server dials a hub.
type remoteKey struct {
	account  string
	remoteID uint64
}

// rejectedServers has the names of the servers that each remote has rejected since it last used its queue.
type rejectedServers map[remoteKey][]string

// reject records a server and reports true, unless the remote has rejected that server before, or too many others.
func (r rejectedServers) reject(key remoteKey, server string) bool {
	if slices.Contains(r[key], server) || len(r[key]) == rejectedServersMax {
		return false
	}
	r[key] = append(r[key], server)
	return true
}

// remoteKey returns the remote of the link. Its remoteID is 0 if the far end has dialed.
func (l *link) remoteKey() remoteKey {
	// A login is the description of the far end by which the table finds its queue. This kind needs no greeting.
	return remoteKey{account: l.account.name, remoteID: l.loginWithoutSystem().RemoteID}
}

// tryRejectFarServer records the rejection of a server without JetStream, if that is worthwhile. If it reports true,
// the caller has to close the link, so that another server is dialed. Call it once for each link.
func (l *link) tryRejectFarServer() (rejected bool) {
	key := l.remoteKey()
	if hasDialed := key.remoteID != 0; !hasDialed {
		return false // only the end that dials can choose another server
	}
	if !l.mayHaveQueue() {
		return false // a server with JetStream would be no better
	}
	return l.server.rejectedServers.reject(key, l.conn.FarServer())
}

// forgetRejectedServers lets the search begin anew after the next outage. It is called for a link that can use its
// queue.
func (l *link) forgetRejectedServers() {
	if len(l.server.rejectedServers) > 0 { // this usually saves the cost of remoteKey, which computes digests
		delete(l.server.rejectedServers, l.remoteKey())
	}
}

// mayHaveQueue reports whether this system has a queue for the remote of a dialed link, or cannot rule that out.
func (l *link) mayHaveQueue() bool {
	own := &l.account.greetingTemplate
	if hasTable := own.HasSessionStream; !hasTable {
		// A starting server may have a table, and not know it yet. That is likely if the server has a use for queues.
		servesClientsOrRelays := own.WantsEverything
		return own.Readiness == crossing.Starting && servesClientsOrRelays
	}
	table := l.account.localTable()
	if table == nil {
		return true // only other servers have the table
	}
	exists, _ := table.HasLeafQueue(l.loginWithoutSystem())
	return exists
}

// farEndLacksJetStream reports whether the far end is a Weir server without JetStream. Of the servers that cannot have
// queues, only such a server sends no system id.
func (l *link) farEndLacksJetStream() bool {
	far := l.farGreeting
	return l.supportsQueues() && far.Readiness == crossing.CannotQueue && far.SystemID == crossing.UnknownSystem
}

// askHubToIdleQueue sends an idle request if one is due. It is called periodically for a link without queues. A hub's
// server that has JetStream needs no request, because it stops its queue by itself.
func (l *link) askHubToIdleQueue() {
	// Each server of a site has a link, and one of them, the primary, speaks for all.
	speaksForSite := l.sentGreeting.IsPrimary && l.sentGreeting.HasSessionStream
	if !speaksForSite || !l.farEndLacksJetStream() {
		return
	}

	now := l.server.Step.Mono
	if now >= l.nextIdleRequestAt {
		l.nextIdleRequestAt = now + int64(idleRequestInterval)
		if l.mayHaveQueue() {
			l.send(&crossing.Frame{Kind: crossing.IdleQueueFrame})
		}
	}
	l.server.ReviewAfter(time.Duration(l.nextIdleRequestAt - now))
}

// forwardIdle handles an idle request at the hub's server without JetStream. That server does not know the leader of
// the session table, so it tells all other servers.
func (l *link) forwardIdle() {
	srv := l.server
	if srv.hasJetStream() || srv.Step.Mono < l.nextIdleRequestAt {
		return
	}
	l.nextIdleRequestAt = srv.Step.Mono + int64(idleForwardInterval)

	// The login has the user of this link, so no leaf node can make the queue of another user idle.
	srv.broadcast(gatewaywire.Idle, l.account.name, &mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
}

// HandleIdle handles an idle request that a server without JetStream has broadcast. Only the leader of the session
// table acts on it.
func (srv *Server) HandleIdle(m *gatewaywire.Message) error {
	op, err := decodeBroadcast(m, mqtt.IdleLeaf)
	if err != nil {
		return err
	}

	table := srv.tableIfLeader(string(m.Account))
	if table == nil {
		return nil
	}
	// The message is repeated every second, and must not cost a log entry each time.
	if _, isCollecting := table.HasLeafQueue(op.Leaf.Login); isCollecting {
		a := srv.ensureAccount(string(m.Account))
		a.ensureGateway()
		a.gateway.Submit(&op, nil, crossing.NoBatch, urgent) // nobody needs the outcome
	}
	return nil
}

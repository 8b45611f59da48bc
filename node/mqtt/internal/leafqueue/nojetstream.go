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
// The hub's queue for the site must then be made idle, which means that it takes no more messages. Otherwise it would
// send the same messages again when the site next reaches hub-2. hub-1 cannot write to the session table that holds the
// queue, so the request is passed on:
//
//	site --IdleQueueFrame--> hub-1 --broadcast--> leader of the session table --operation IdleLeaf--> the queue

const (
	// rejectedServersMax ends the search if each dial of one address reaches a different server, as behind a load
	// balancer.
	rejectedServersMax = 8
	// idleInterval is the time between two frames of the kind IdleQueueFrame. The frame is repeated because it has no
	// effect while the session table has no leader, or while the previous link still holds the queue.
	idleInterval = time.Second
	// idleForwardInterval limits how often a leaf node can make the hub's server broadcast. It is shorter than
	// idleInterval, so that a frame is not ignored just because its predecessor was delayed.
	idleForwardInterval = idleInterval / 2
)

// remoteKey identifies a remote, which is an entry of the configuration by which this server dials a hub.
type remoteKey struct {
	account string
	remote  uint64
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

// remoteKey returns the remote of the link. Its field remote is 0 if the far end has dialed.
func (l *link) remoteKey() remoteKey {
	return remoteKey{account: l.account.name, remote: l.loginWithoutSystem().RemoteID}
}

// rejectFarServer reports whether to close a new link to a server without JetStream, so that another server is dialed.
// It records the rejection, so call it once for each link.
func (l *link) rejectFarServer() bool {
	key := l.remoteKey()
	hasDialed := key.remote != 0
	return hasDialed && l.mayHaveQueue() && l.server.rejectedServers.reject(key, l.conn.FarServer())
}

// forgetRejectedServers lets the search begin anew after the next outage. It is called for a link that can use its
// queue.
func (l *link) forgetRejectedServers() {
	if len(l.server.rejectedServers) > 0 { // this usually saves the cost of remoteKey, which computes digests
		delete(l.server.rejectedServers, l.remoteKey())
	}
}

// mayHaveQueue reports false only if this system is known to have no queue for the remote of a dialed link.
func (l *link) mayHaveQueue() bool {
	if own := l.account.greeting; !own.HasSessionStream {
		// A starting server does not know its streams yet. It is likely to have a queue if it serves MQTT clients or
		// relays messages.
		return own.Readiness == crossing.Starting && own.WantsEverything
	}
	table := l.account.localTable()
	if table == nil {
		return true // only other servers have the table
	}
	exists, _ := table.HasLeafQueue(l.loginWithoutSystem())
	return exists
}

// askHubToIdleQueue sends an IdleQueueFrame if it is due. Each review of a link without queues calls it.
func (l *link) askHubToIdleQueue() {
	// Each server of a site has a link, and one of them, the primary, speaks for all.
	speaksForLeafNode := l.ownGreeting.IsPrimary && l.ownGreeting.HasSessionStream
	// A server that has JetStream names its system even if it cannot have queues, and makes its queue idle by itself.
	far := l.farGreeting
	hubLacksJetStream := l.conn.Agreed() && far.Readiness == crossing.CannotQueue && far.SystemID == crossing.UnknownSystem
	if !speaksForLeafNode || !hubLacksJetStream {
		return
	}

	now := l.server.Step.Mono
	if now >= l.nextIdleAt {
		l.nextIdleAt = now + int64(idleInterval)
		if l.mayHaveQueue() {
			l.send(&crossing.Frame{Kind: crossing.IdleQueueFrame})
		}
	}
	l.server.ReviewAfter(time.Duration(l.nextIdleAt - now))
}

// forwardIdle handles an IdleQueueFrame at the hub's server without JetStream. That server does not know the leader of
// the session table, so it tells all other servers.
func (l *link) forwardIdle() {
	srv := l.server
	if srv.hasJetStream() || srv.Step.Mono < l.nextIdleAt {
		return
	}
	l.nextIdleAt = srv.Step.Mono + int64(idleForwardInterval)

	// The login has the user of this link, so no leaf node can make the queue of another user idle.
	srv.broadcast(gatewaywire.Idle, l.account.name, &mqtt.Op{Kind: mqtt.IdleLeaf, Leaf: &mqtt.LeafArgs{Login: l.login()}})
}

// HandleIdle handles the message Idle of a server without JetStream. Only the leader of the session table acts on it.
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
	if _, isFilling := table.HasLeafQueue(op.Leaf.Login); isFilling {
		a := srv.account(string(m.Account))
		a.ensureGateway()
		a.gateway.Submit(&op, nil, crossing.NoBatch, urgent) // nobody needs the outcome
	}
	return nil
}

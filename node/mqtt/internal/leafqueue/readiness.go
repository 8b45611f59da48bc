package leafqueue

import (
	"slices"
	"time"

	"weir/model/meta"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/spec/splitmix"
)

// This file finds out whether an account can keep queues of MQTT messages for its leaf connections (links).
//
// The queues are stored in the account's session stream, the stream that also holds its MQTT sessions. So an account
// can have queues only if it has that stream, or may create it. Both ends of a link have to know this of each other,
// because they use queues only if both can. Each end therefore sends a greeting (crossing.Greeting) with one of three
// answers:
//
//	Starting      The server has just started, and does not know its streams yet.
//	CanQueue      The account has its session stream, or may create it.
//	CannotQueue   It cannot, for a reason that operators are shown, such as "the account has no JetStream".
//
// The answer is the same for all links of the account, and can change at any time, as when an operator deletes the
// stream. So it is computed anew, by Account.assess, whenever the server reviews its links.

const (
	// creationTimeout is how long links try to create the session stream before they tell their far ends that it cannot
	// be created.
	creationTimeout = 10 * time.Second
	// recreationDelay is how long links leave a deleted session stream alone. An operator may have deleted it in order
	// to restore it.
	recreationDelay = time.Minute
)

// assessment is what the reviews have found out about an account. It is zero for an account without links.
type assessment struct {
	// greeting is the greeting of the account's links, apart from the fields that depend on the link.
	greeting crossing.Greeting
	// catalogFilters are the filters for the account's streams, mappings and importers. The slice is replaced only when
	// its content changes, so a link can notice a change without comparing the content.
	catalogFilters []mqtt.LinkFilter
	// slowStreams lists, for operators, the streams whose filters ask the far ends to keep their messages queued.
	slowStreams string
	// The monotonic times at which a link first asked for the creation of the session stream, and at which the stream
	// was found deleted. Both are 0 while the stream exists.
	creationAskedAt, foundDeletedAt int64
	// restored caches the result of comesFromBackup, or is nil. The cache is valid for as long as the session stream is
	// the Raft group restoredOf, which is 0 if there is no such stream.
	restored   *bool
	restoredOf ident.Group
}

// assess brings the account's assessment up to date. While this server's catalog of streams may be out of date, the
// readiness stays what it was.
func (a *Account) assess() {
	srv := a.server
	if !srv.hasJetStream() || srv.jetStreamAccounts.Account(a.name).Limits() == nil {
		a.setCannotQueue("the account has no JetStream")
		a.greeting.JetStreamElsewhere = !srv.hasJetStream() && slices.ContainsFunc(srv.Peers.All(), gateway.CanHaveGateway)
		return
	}

	// The far end knows a single server by its own id, and a cluster by the id of its catalog, which is 0 until the
	// cluster has formed.
	system := srv.ID
	if srv.clustered {
		system = srv.Groups.CatalogID()
	}
	knowsSystem := system != 0
	if knowsSystem {
		a.greeting.SystemID = splitmix.Mix(uint64(system))
	}
	// If only streams read MQTT messages here, their subjects say exactly what we need. Clients and further links can
	// subscribe to something new at any moment, so for their sake we ask for everything while the link is up.
	if !a.greeting.WantsEverything {
		a.greeting.WantsEverything = srv.listensForClients() || a.hasClients() || a.mayRelay()
	}
	a.greeting.KnowsSlowStreams = srv.Groups.Version().Has(rules.MQTTSendersKeepOverflow)

	if knowsSystem && a.mayTrustCatalog() {
		a.assessStreams()
	}
}

// mayTrustCatalog reports whether this server knows its streams well enough to tell the far ends about them.
func (a *Account) mayTrustCatalog() bool {
	groups := a.server.Groups
	if groups.Recovering() > 0 {
		return false
	}
	// A starting server waits until its streams are ready. But it serves clients as soon as their gateway is attached,
	// and their messages need the queues from then on.
	servesClients := a.gateway != nil && a.gateway.IsAttached()
	return a.greeting.Readiness != crossing.Starting || servesClients || groups.Ready()
}

// assessStreams is the part of assess that depends on the catalog: whether the account has its session stream or may
// create it, and what its other streams want.
func (a *Account) assessStreams() {
	stream, hadStream := a.sessionStream(), a.greeting.HasSessionStream
	a.greeting.Readiness, a.greeting.Reason = crossing.CanQueue, ""
	a.greeting.HasSessionStream = stream != nil
	a.greeting.Restored = a.comesFromBackup(stream)
	if stream == nil {
		if hadStream {
			a.foundDeletedAt = a.server.Step.Mono
		}
		reason, lapsesIn := a.whyNoSessionStream()
		if reason != "" {
			a.setCannotQueue(reason)
		}
		if lapsesIn > 0 {
			a.server.ReviewAfter(lapsesIn)
		}
		return
	}

	a.creationAskedAt, a.foundDeletedAt = 0, 0
	a.updateCatalogFilters()
}

// comesFromBackup reports whether any stream of the account has been restored. That need not be the session stream,
// which may be nil, because a backup can be older than that stream.
func (a *Account) comesFromBackup(sessions *multiraft.Group) bool {
	var id ident.Group
	if sessions != nil {
		id = sessions.ID
	}
	// WasRestored parses JSON, which is too slow for each review. The far end needs the answer only to find our queue,
	// so it is enough to ask again when the session stream is created or replaced.
	if a.restored == nil || id != a.restoredOf {
		catalog := a.server.Groups.Catalog()
		anyRestored := slices.ContainsFunc(catalog.Streams(a.name), (*meta.Stream).WasRestored)
		a.restoredOf, a.restored = id, &anyRestored
	}
	return *a.restored
}

// setCannotQueue makes the greeting say that the account cannot have queues. Of its other fields, only the system
// stays.
func (a *Account) setCannotQueue(reason string) {
	a.greeting = crossing.Greeting{Readiness: crossing.CannotQueue, Reason: reason, SystemID: a.greeting.SystemID}
}

// listensForClients reports whether the configuration has an mqtt block.
func (srv *Server) listensForClients() bool { return srv.Broker.Sessions().MQTT != (event.MQTT{}) }

// hasClients reports whether MQTT clients use the account, as far as this server knows. They may connect to other
// servers of the cluster.
func (a *Account) hasClients() bool {
	// Each connection of the gateway is either a client or a handle.
	if a.gateway != nil && a.gateway.ConnCount() > a.activeHandles {
		return true
	}
	table := a.localTable()
	return table != nil && table.HasClients()
}

// mayRelay reports whether a message from one link of the account may have to enter the queue of another link.
func (a *Account) mayRelay() bool {
	if table := a.localTable(); table != nil && table.RelaysBetweenLinks() {
		return true
	}

	// The table knows only the queues that exist, and the answer is needed before the second one does. So the links
	// count too. A link is isolated if its far end must not get the messages of other leaf nodes.
	var linksWithQueues int
	var anyNotIsolated, isHub bool
	for _, l := range a.links {
		if speaksProtocol := l.conn.Agreed(); speaksProtocol {
			linksWithQueues++
			anyNotIsolated = anyNotIsolated || !l.conn.Isolated()
			isHub = isHub || !l.conn.Spoke()
		}
	}
	otherServersMayHaveLinks := isHub && a.server.clustered
	return anyNotIsolated && (linksWithQueues > 1 || otherServersMayHaveLinks)
}

// whyNoSessionStream returns the reason why links may not create the account's session stream, or "" if they may. These
// reasons bind only links: an MQTT client may still have the stream created. lapsesIn is 0 unless the reason ends by
// itself.
func (a *Account) whyNoSessionStream() (reason string, lapsesIn time.Duration) {
	srv := a.server
	jetStream := srv.jetStreamAccounts.Account(a.name)
	limits, refusal := jetStream.Limits().For(srv.Replicas())
	since := func(at int64) time.Duration { return time.Duration(srv.Step.Mono - at) }
	takesLastStream := func() bool {
		countsAsStream := !srv.Groups.Version().Has(rules.SessionStreamUncounted) && limits.Account.MaxStreams > 0
		return countsAsStream && len(srv.Groups.Catalog().AllOf(a.name))+1 >= limits.Account.MaxStreams
	}

	switch {
	case refusal != nil:
		return "the account has no limits for the stream " + gateway.StreamName, 0
	case limits.Account.MaxBytesRequired:
		return "the account has max_bytes_required, and no stream " + gateway.StreamName, 0
	case takesLastStream():
		return "the stream " + gateway.StreamName + " would be the last that max_streams allows", 0
	case a.foundDeletedAt != 0 && since(a.foundDeletedAt) < recreationDelay:
		return "the stream " + gateway.StreamName + " has just been deleted", recreationDelay - since(a.foundDeletedAt)
	case a.creationAskedAt != 0 && since(a.creationAskedAt) >= creationTimeout:
		return "the stream " + gateway.StreamName + " cannot be created", 0
	}
	return "", 0
}

// createSessionStream asks for the creation of the session stream, and for a review that looks at the result.
func (a *Account) createSessionStream() {
	if a.creationAskedAt == 0 {
		a.creationAskedAt = a.server.Step.Mono
	}
	a.ensureGateway()
	a.gateway.FindStream() // creates the stream if it is missing
	a.server.ReviewAfter(gateway.CreateInterval)
}

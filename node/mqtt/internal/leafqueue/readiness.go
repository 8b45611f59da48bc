package leafqueue

import (
	"slices"
	"time"

	"weir/model/meta"
	"weir/model/mqtt"
	"weir/model/rules"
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
// stream. So it is computed anew, by Account.assess, whenever the server reviews its links. A review follows each
// change of the catalog, which is the cluster's list of streams, and also runs periodically.
//
// assess also fills in the rest of the greeting. wants.go and catalogfilters.go work out which messages it asks for.

const (
	// creationTimeout is how long links try to create the session stream before they tell their far ends that it cannot
	// be created.
	creationTimeout = 10 * time.Second
	// recreationDelay is how long links leave a deleted session stream alone. An operator may have deleted it in order
	// to restore it.
	recreationDelay = time.Minute
)

// assessment is what the reviews have found out about an account. Account embeds it, and it is zero for an account
// without links.
type assessment struct {
	// greetingTemplate is the greeting of the account's links, apart from the fields that depend on the link. Each
	// assessment updates it in place, so a field keeps its value while the present one is not known.
	greetingTemplate crossing.Greeting
	// catalogFilters are the filters for the account's streams, mappings and importers. The slice is replaced only when
	// its content changes, so a link can notice a change without comparing the content.
	catalogFilters []mqtt.LinkFilter
	// slowStreamsText lists, for operators, the streams that are so far behind that the far ends hold their messages
	// back.
	slowStreamsText string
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
		// A far end that has dialed this server would do better to dial one that has JetStream.
		a.greetingTemplate.JetStreamElsewhere = !srv.hasJetStream() && slices.ContainsFunc(srv.Peers.All(), gateway.CanHaveGateway)
		return
	}

	systemID, knowsSystem := srv.systemID()
	if knowsSystem {
		a.greetingTemplate.SystemID = systemID
	}
	a.updateWantsEverything()
	// Only an upgraded cluster can hold messages back at the request of a far end whose stream is far behind.
	a.greetingTemplate.KnowsSlowStreams = srv.Groups.Version().Has(rules.MQTTSendersKeepOverflow)
	if knowsSystem && a.mayTrustCatalog() {
		a.assessStreams()
	}
}

// systemID returns the number by which far ends know this system. It is a hash of the id of a single server, or of the
// id of a cluster's catalog. A cluster has no id until it has formed.
func (srv *Server) systemID() (id uint64, known bool) {
	system := srv.ID
	if srv.clustered {
		system = srv.Groups.CatalogID()
	}
	return splitmix.Mix(uint64(system)), system != 0
}

// mayTrustCatalog reports whether this server knows its streams well enough to tell the far ends about them.
func (a *Account) mayTrustCatalog() bool {
	groups := a.server.Groups
	if groups.Recovering() > 0 {
		return false
	}
	// A starting server waits until its streams are ready. But it serves MQTT clients as soon as it has reached the
	// leader of the session stream, and their messages need the queues from then on.
	servesClients := a.gateway != nil && a.gateway.IsAttached()
	return a.greetingTemplate.Readiness != crossing.Starting || servesClients || groups.Ready()
}

// assessStreams is the part of assess that depends on the catalog: whether the account has its session stream or may
// create it, and what its other streams want.
func (a *Account) assessStreams() {
	stream, hadStream := a.sessionStream(), a.greetingTemplate.HasSessionStream
	a.greetingTemplate.Readiness, a.greetingTemplate.Reason = crossing.CanQueue, ""
	a.greetingTemplate.HasSessionStream = stream != nil
	a.greetingTemplate.Restored = a.comesFromBackup(stream)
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

// comesFromBackup reports whether any stream of the account has been restored. A hub needs that fact to recognize a
// site that returns on a new disk. All streams count, because a backup can be older than the session stream.
//
// sessions is the session stream, or nil. It serves only as the key of the cache.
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
	a.greetingTemplate = crossing.Greeting{Readiness: crossing.CannotQueue, Reason: reason, SystemID: a.greetingTemplate.SystemID}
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
		isUncounted := srv.Groups.Version().Has(rules.SessionStreamUncounted)
		isLimited := limits.Account.MaxStreams > 0
		return !isUncounted && isLimited && len(srv.Groups.Catalog().AllOf(a.name))+1 >= limits.Account.MaxStreams
	}

	switch {
	case refusal != nil:
		return "the account has no limits for the stream " + gateway.StreamName, 0
	case limits.Account.MaxBytesRequired: // the stream would need a max_bytes, and so would reserve storage
		return "the account has max_bytes_required, and no stream " + gateway.StreamName, 0
	case takesLastStream(): // users could then create no further stream of their own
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

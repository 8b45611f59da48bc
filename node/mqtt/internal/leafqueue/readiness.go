package leafqueue

import (
	"slices"
	"strings"
	"time"

	"weir/model/meta"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/model/subject"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/spec/splitmix"
)

// A queue lives in the account's session stream, so an account can have queues only if it has that stream or may create it. The far end has
// to know that, and also which messages the account's streams want. Each review finds both out once for all links of the account.
// doc.go defines the terms.

const (
	// creationTimeout is how long links try to create the session stream before they tell their far ends that it cannot be created.
	creationTimeout = 10 * time.Second
	// recreationDelay is how long links leave a deleted session stream alone. An operator may have deleted it in order to restore it.
	recreationDelay = time.Minute
)

// assessment is what the reviews have found out about an account. It is zero for an account without links.
type assessment struct {
	// hello is the greeting of the account's links, apart from the fields that depend on the link.
	hello crossing.Hello
	// catalogFilters are the filters for the account's streams, mappings and importers. The slice is replaced only when its content changes,
	// so a link can notice a change without comparing the content.
	catalogFilters []mqtt.Interest
	// slowStreams lists, for operators, the streams whose filters ask the far ends to keep their messages queued.
	slowStreams string
	// The monotonic times at which a link first asked for the creation of the session stream, and at which the stream was found deleted.
	// Both are 0 while the stream exists.
	creationAskedAt, foundDeletedAt int64
	// restored is nil or caches comesFromBackup. It is valid while the session stream has the Raft group restoredOf, which is 0 for none.
	restored   *bool
	restoredOf ident.Group
}

// assess brings the account's assessment up to date. While the catalog may be out of date, the readiness stays what it was.
func (a *Account) assess() {
	es := a.ends
	if !es.hasJetStream() || es.tenants.Account(a.name).Limits() == nil {
		a.setUnable("the account has no JetStream")
		a.hello.JetStreamElsewhere = !es.hasJetStream() && slices.ContainsFunc(es.Peers.All(), gateway.CanHaveGateway)
		return
	}

	system := es.ID
	if es.clustered {
		system = es.Groups.CatalogID()
	}
	knowsSystem := system != 0
	if knowsSystem {
		a.hello.System = splitmix.Mix(uint64(system))
	}
	// Without clients and further links, only streams want messages, and the filters name all of those.
	a.hello.WantsEverything = a.hello.WantsEverything || es.listensForClients() || a.hasClients() || a.mayRelay()
	a.hello.KeepsOverflow = es.Groups.Version().Has(rules.MQTTSendersKeepOverflow)

	if knowsSystem && a.mayTrustCatalog() {
		a.assessStreams()
	}
}

// mayTrustCatalog reports whether this server knows its streams well enough to tell the far ends about them.
func (a *Account) mayTrustCatalog() bool {
	groups := a.ends.Groups
	if groups.Recovering() > 0 {
		return false
	}
	// A starting server waits until its streams are ready. But it serves clients as soon as their gateway is attached, and their messages
	// need the queues from then on.
	servesClients := a.gateway != nil && a.gateway.IsAttached()
	return a.hello.Readiness != crossing.Starting || servesClients || groups.Ready()
}

// assessStreams is the part of assess that depends on the catalog: whether the account has its session stream or may create it, and what
// its other streams want.
func (a *Account) assessStreams() {
	stream, hadStream := a.sessionStream(), a.hello.HasSessionStream
	a.hello.Readiness, a.hello.Reason, a.hello.HasSessionStream = crossing.Able, "", stream != nil
	a.hello.Restored = a.comesFromBackup(stream)
	if stream == nil {
		if hadStream {
			a.foundDeletedAt = a.ends.Step.Mono
		}
		if reason := a.whyNoSessionStream(); reason != "" {
			a.setUnable(reason)
		}
		return
	}

	a.creationAskedAt, a.foundDeletedAt = 0, 0
	a.updateCatalogFilters()
}

// comesFromBackup reports whether any stream of the account has been restored. That need not be the session stream, which may be nil,
// because a backup can be older than that stream.
func (a *Account) comesFromBackup(sessions *multiraft.Group) bool {
	var id ident.Group
	if sessions != nil {
		id = sessions.ID
	}
	// WasRestored parses JSON, which is too slow for each review. The answer matters only until a queue begins, and that takes sessions.
	if a.restored == nil || id != a.restoredOf {
		a.restoredOf, a.restored = id, new(slices.ContainsFunc(a.ends.Groups.Catalog().Streams(a.name), (*meta.Stream).WasRestored))
	}
	return *a.restored
}

// setUnable makes the greeting say that the account cannot have queues. Of its other fields, only the system stays.
func (a *Account) setUnable(reason string) {
	a.hello = crossing.Hello{Readiness: crossing.Unable, Reason: reason, System: a.hello.System}
}

// listensForClients reports whether the configuration has an mqtt block.
func (es *Ends) listensForClients() bool { return es.Broker.Sessions().MQTT != (event.MQTT{}) }

// hasClients reports whether MQTT clients use the account, as far as this server knows. They may connect to other servers of the cluster.
func (a *Account) hasClients() bool {
	// Each connection of the gateway is either a client or a hold.
	if a.gateway != nil && a.gateway.ConnCount() > a.activeHolds {
		return true
	}
	table := a.localTable()
	return table != nil && table.HasClients()
}

// mayRelay reports whether a message from one link of the account may have to enter the queue of another link.
func (a *Account) mayRelay() bool {
	if table := a.localTable(); table != nil && table.Relays() {
		return true
	}

	// The answer is needed before the second queue exists, so the links count too. A link is isolated if its far end must not
	// get the messages of other leaf nodes.
	var linksWithQueues int
	var anyNotIsolated, isHub bool
	for _, e := range a.links {
		if e.link.Agreed() {
			linksWithQueues++
			anyNotIsolated = anyNotIsolated || !e.link.Isolated()
			isHub = isHub || !e.link.Spoke()
		}
	}
	otherServersMayHaveLinks := isHub && a.ends.clustered
	return anyNotIsolated && (linksWithQueues > 1 || otherServersMayHaveLinks)
}

// whyNoSessionStream returns the reason why links may not create the account's session stream, or "" if they may. These reasons
// bind only links: an MQTT client may still have the stream created.
func (a *Account) whyNoSessionStream() string {
	es := a.ends
	limits, refusal := es.tenants.Account(a.name).Limits().For(es.Replicas())
	since := func(at int64) time.Duration { return time.Duration(es.Step.Mono - at) }
	takesLastStream := func() bool {
		countsAsStream := !es.Groups.Version().Has(rules.SessionStreamUncounted) && limits.Account.MaxStreams > 0
		return countsAsStream && len(es.Groups.Catalog().AllOf(a.name))+1 >= limits.Account.MaxStreams
	}

	switch {
	case refusal != nil:
		return "the account has no limits for the stream " + gateway.StreamName
	case limits.Account.MaxBytesRequired:
		return "the account has max_bytes_required, and no stream " + gateway.StreamName
	case takesLastStream():
		return "the stream " + gateway.StreamName + " would be the last that max_streams allows"
	case a.foundDeletedAt != 0 && since(a.foundDeletedAt) < recreationDelay:
		es.ReviewAfter(recreationDelay - since(a.foundDeletedAt))
		return "the stream " + gateway.StreamName + " has just been deleted"
	case a.creationAskedAt != 0 && since(a.creationAskedAt) >= creationTimeout:
		return "the stream " + gateway.StreamName + " cannot be created"
	}
	return ""
}

// createSessionStream asks for the creation of the session stream, and for a review that looks at the result.
func (a *Account) createSessionStream() {
	if a.creationAskedAt == 0 {
		a.creationAskedAt = a.ends.Step.Mono
	}
	a.withGateway().gateway.FindStream()
	a.ends.ReviewAfter(gateway.CreateInterval)
}

// updateCatalogFilters computes catalogFilters and slowStreams from the account's streams, its subject mappings and its importers.
func (a *Account) updateCatalogFilters() {
	es := a.ends
	var filters []mqtt.Interest
	add := func(want mqtt.Want, patterns ...string) {
		for _, pattern := range patterns {
			if !strings.HasPrefix(pattern, gateway.ReservedPrefix) {
				filters = append(filters, mqtt.Interest{Pattern: pattern, Want: want})
			}
		}
	}

	var slow []string
	for _, stream := range es.Groups.Catalog().Streams(a.name) {
		want := mqtt.WantedByStream
		if slices.Contains(a.parked.Long, stream.Name) {
			// So much is parked for the stream that further messages had better wait at their senders.
			want, slow = want|mqtt.WantedLater, append(slow, stream.Name)
		}
		add(want, stream.Config.Subjects...)
	}
	a.slowStreams = strings.Join(slow, ", ")

	// The far end knows neither the mappings nor the importers of this account, so it is asked for all that may reach a reader through them.
	core := es.Broker.Account(a.name)
	add(mqtt.WantedByStream|mqtt.WantedLive, core.MappedPatterns()...)
	for _, importer := range core.Importers() {
		// There is the imported pattern in this account, and Here what the importer calls it. An importer with MQTT sessions may want all of
		// it. Any other importer wants only what its streams capture.
		if hasSessions := es.Groups.Named(importer.Account.Name(), gateway.StreamName) != nil; hasSessions {
			add(mqtt.WantedByStream|mqtt.WantedLive, importer.Names.There())
			continue
		}
		for _, stream := range es.Groups.Catalog().Streams(importer.Account.Name()) {
			for _, captured := range stream.Config.Subjects {
				if imported, overlaps := subject.Intersection(captured, importer.Names.Here()); overlaps {
					add(mqtt.WantedByStream, string(importer.Names.AppendThere(nil, []byte(imported))))
				}
			}
		}
	}
	if !slices.Equal(filters, a.catalogFilters) {
		a.catalogFilters = filters
	}
}

package leafqueue

import (
	"slices"
	"strings"
	"time"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/model/subject"
	"weir/node/event"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/spec/ident"
	"weir/spec/splitmix"
)

// A queue lives in the account's session stream, so an account can have queues only if it has that stream or may create it. The far end has
// to know that, and also which messages the account's streams want. Each review finds both out once for all links of the account.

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
	// restored caches whether the session stream in the Raft group restoredOf has come from a backup.
	restored   bool
	restoredOf ident.Group
}

// assess brings the account's assessment up to date.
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
	if system != 0 {
		a.hello.System = splitmix.Mix(uint64(system))
	}
	// Without clients and further links, only streams want messages, and the filters name all of those.
	a.hello.WantsEverything = a.hello.WantsEverything || es.listensForClients() || a.hasClients() || a.mayRelay()
	a.hello.KeepsOverflow = es.Groups.Version().Has(rules.MQTTSendersKeepOverflow)

	// A starting server waits until its streams are ready. But it serves clients as soon as their gateway is attached, and their messages
	// need the queues from then on.
	servesClients := a.gateway != nil && a.gateway.IsAttached()
	stillStarting := a.hello.Readiness == crossing.Starting && !servesClients
	if system == 0 || es.Groups.Recovering() > 0 || stillStarting && !es.Groups.Ready() {
		return // the catalog may be out of date
	}

	sessions, hadSessions := a.sessionStream(), a.hello.HasSessions
	a.hello.Readiness, a.hello.Reason, a.hello.HasSessions = crossing.Able, "", sessions != nil
	if sessions == nil {
		if hadSessions {
			a.foundDeletedAt = es.Step.Mono
		}
		if reason := a.whyNoSessionStream(); reason != "" {
			a.setUnable(reason)
		}
		return
	}

	a.creationAskedAt, a.foundDeletedAt = 0, 0
	if sessions.ID != a.restoredOf { // WasRestored parses JSON, which is too slow for each review
		a.restoredOf, a.restored = sessions.ID, sessions.Entry.WasRestored()
	}
	a.hello.Restored = a.restored
	a.updateCatalogFilters()
}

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

	// The answer is needed before the second queue exists, so the links count too.
	count, allIsolated, isHub := 0, true, false
	for _, e := range a.links {
		if e.link.Agreed() {
			count++
			allIsolated = allIsolated && e.link.Isolated()
			isHub = isHub || !e.link.Spoke()
		}
	}
	otherServersMayHaveLinks := isHub && a.ends.clustered
	return !allIsolated && (count > 1 || otherServersMayHaveLinks)
}

// whyNoSessionStream returns the reason why links may not create the account's session stream, or "" if they may. A client still may.
func (a *Account) whyNoSessionStream() string {
	es := a.ends
	limits, refusal := es.tenants.Account(a.name).Limits().For(es.Replicas())
	since := func(at int64) time.Duration { return time.Duration(es.Step.Mono - at) }
	takesLastStream := func() bool {
		counts := !es.Groups.Version().Has(rules.SessionStreamUncounted) && limits.Account.MaxStreams > 0
		return counts && len(es.Groups.Catalog().AllOf(a.name))+1 >= limits.Account.MaxStreams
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

// updateCatalogFilters computes catalogFilters and slowStreams.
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

package leafqueue

import (
	"maps"
	"slices"
	"time"

	"weir/model/deadline"
	"weir/node/broker"
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/imports"
	"weir/node/multiraft"
)

// This file keeps all leaf connections (links) of a server, and decides when their work is done. Each link moves MQTT
// messages between its connection and its replicated queue (link.go).
//
// The server runs an event loop, and calls Server.Flush at the end of each turn (a step). Flush does two kinds of work.
//
// The first is moving messages. A link that has something to do schedules itself, and is flushed once. If 50 messages
// arrive on a link in one step, they thus go to their stream as one batch.
//
// The second is the review. What a link should do with its queue depends on the account's streams, on the configuration
// and on the far end, and each of those can change at any time. The links have no handler for each kind of change.
// Instead, a review first assesses each account, which means collecting the present facts (readiness.go). It then
// compares every link with those facts, and corrects the link (review.go). For example, when an operator creates a
// stream, the catalog of streams changes, the next step reviews all links, and each asks its far end for the new
// stream's subjects.

// reviewInterval is the time after which a step reviews the links even if nothing has asked for it, which is how a
// reload of the configuration is noticed. No timer is set for it, so an idle server stays idle.
const reviewInterval = 200 * time.Millisecond

// Host is what this package needs from the server's MQTT service. A gateway is an account's way to the leader of its
// session table, the replicated state that holds its MQTT sessions and its queues.
type Host interface {
	// OpenGateway creates the gateway of an account that has none, and passes it to Server.Bind.
	OpenGateway(account string)
	// HasImporters reports whether the MQTT clients of another account import the messages on a subject.
	HasImporters(a *broker.Account, to []byte) bool
	// Export gives a message to the MQTT clients of the accounts that import its subject, and returns those imports.
	// The slice is valid until the next call of Export or HasImporters.
	Export(a *broker.Account, m imports.Message) []*broker.Importer
}

// Server holds the links of one server, and its readers of parked messages.
type Server struct {
	// gateway.Server has what all of MQTT shares: the current Step, the Raft Groups, the Broker and the Peers.
	*gateway.Server
	host Host
	// jetStreamAccounts has the JetStream limits of accounts, and charges work to them.
	jetStreamAccounts *multiraft.Accounts
	clustered         bool

	// links are the links of all accounts, oldest first.
	links []*link
	// parkedReaders move parked messages, which are stored in a session table until their stream has room, into that
	// stream.
	parkedReaders []*parkedReader
	// readersWakeAt is the monotonic time at which the next of them has to retry, or 0.
	readersWakeAt int64
	// accounts has, by name, each account with a link or a gateway. unlinkedAccounts are those whose last link has
	// ended since the last review.
	accounts         map[string]*Account
	unlinkedAccounts []*Account

	// scheduled are the links and readers that the next Flush has to flush, each once.
	scheduled []flusher

	// lastReviewAt is the monotonic time of the last review, which saw the catalog at catalogIndex.
	lastReviewAt int64
	catalogIndex uint64
	// nextReviewAt is the monotonic time for which a review has been requested, or 0.
	nextReviewAt int64

	// The remaining fields are shared by all links, and each belongs to one other file.
	rejectedServers rejectedServers // the hubs' servers that were dialed in vain (nojetstream.go)
	batches         awaitedBatches  // the batches of messages that await a stream's answer (answers.go)
	importScratch   importScratch   // reusable buffers (importers.go)
}

// flusher is a link or a parkedReader.
type flusher interface{ flush() }

// New returns a Server that has no links yet.
func New(s *gateway.Server, jetStreamAccounts *multiraft.Accounts, clustered bool, host Host) *Server {
	return &Server{
		Server: s, host: host, jetStreamAccounts: jetStreamAccounts, clustered: clustered,
		accounts: map[string]*Account{}, rejectedServers: rejectedServers{}, batches: awaitedBatches{byID: map[uint64]*streamPipeline{}},
	}
}

// Add creates the link for a new leaf connection, and greets the far end.
func (srv *Server) Add(conn *session.QueueLink) {
	a := srv.ensureAccount(conn.Account())
	l := &link{server: srv, account: a, conn: conn}
	if !l.supportsQueues() {
		// Such a far end, for example nats-server, never sends a greeting. The link acts as if it had declined queues.
		l.state, l.farGreeting = greeted, &crossing.Greeting{Readiness: crossing.CannotQueue}
	}
	srv.links, a.links = append(srv.links, l), append(a.links, l)
	conn.Attach(l)

	a.assessForNewLink()
	l.review()     // writes the greeting
	l.sendFrames() // the greeting must precede this side's subscriptions, which make the far end send messages
}

// assessForNewLink assesses an account that has just got a link. A second link can change what the account wants,
// because messages from one link may now have to go on to the other.
func (a *Account) assessForNewLink() {
	wantedEverything := a.greetingTemplate.WantsEverything
	a.assess()
	if a.greetingTemplate.WantsEverything != wantedEverything {
		a.server.ReviewSoon() // the other links have to tell their far ends
	}
}

// remove forgets a link that has closed.
func (srv *Server) remove(l *link) {
	a := l.account
	isRemoved := func(other *link) bool { return other == l }
	srv.links, a.links = slices.DeleteFunc(srv.links, isRemoved), slices.DeleteFunc(a.links, isRemoved)
	if len(a.links) == 0 && !slices.Contains(srv.unlinkedAccounts, a) {
		srv.unlinkedAccounts = append(srv.unlinkedAccounts, a)
	}
}

// forgetUnlinked cleans up after the accounts whose last link has closed. An account with a gateway is still in use,
// and only forgets its assessment.
func (srv *Server) forgetUnlinked() {
	for _, a := range srv.unlinkedAccounts {
		switch {
		case len(a.links) > 0: // a new link has come meanwhile
		case a.gateway == nil:
			delete(srv.accounts, a.name)
		default:
			a.assessment = assessment{}
		}
	}
	srv.unlinkedAccounts = nil
}

// ReviewSoon requests a review of all links at the next Flush.
func (srv *Server) ReviewSoon() { srv.ReviewAfter(0) }

// ReviewAfter requests a review of all links, no later than d from now.
func (srv *Server) ReviewAfter(d time.Duration) {
	if at := srv.Step.Mono + int64(d); srv.nextReviewAt == 0 || at < srv.nextReviewAt {
		srv.nextReviewAt = at
	}
}

// wakeReadersAt has the readers of parked messages scheduled at a monotonic time. Unlike a review, that costs nothing
// for each link. Only the earliest time is kept, so a reader has to ask again whenever it is flushed.
func (srv *Server) wakeReadersAt(at int64) {
	srv.readersWakeAt = deadline.Earliest(srv.readersWakeAt, at)
}

// scheduleReaders schedules all readers of parked messages.
func (srv *Server) scheduleReaders() {
	srv.readersWakeAt = 0
	for _, r := range srv.parkedReaders {
		r.schedule()
	}
}

// Flush ends a step of the server. It reviews the links if that is due, and then lets the scheduled ones move their
// messages.
func (srv *Server) Flush() {
	if len(srv.links)+len(srv.parkedReaders) == 0 {
		srv.nextReviewAt = 0
		srv.forgetUnlinked()
	} else if srv.reviewDue() {
		srv.review()
	}
	if srv.readersWakeAt != 0 && srv.readersWakeAt <= srv.Step.Mono {
		srv.scheduleReaders()
	}

	// Whatever is scheduled during this loop waits for the next step.
	count := len(srv.scheduled)
	for i := range count {
		srv.scheduled[i].flush()
	}
	srv.scheduled = slices.Delete(srv.scheduled, 0, count)
}

// Deadline returns the monotonic time at which Flush has work to do, or 0 for never.
func (srv *Server) Deadline() int64 {
	if len(srv.scheduled) > 0 {
		return srv.Step.Mono
	}
	return deadline.Earliest(srv.nextReviewAt, srv.readersWakeAt)
}

// reviewDue reports whether a review has been requested, the last one is too old, or the catalog has changed since.
func (srv *Server) reviewDue() bool {
	now := srv.Step.Mono
	isRequested := srv.nextReviewAt != 0 && srv.nextReviewAt <= now
	isOverdue := time.Duration(now-srv.lastReviewAt) >= reviewInterval
	return isRequested || isOverdue || srv.catalogIndex != srv.catalogApplied()
}

// review assesses each account that has links, then reviews each link, and schedules each reader.
func (srv *Server) review() {
	srv.nextReviewAt, srv.lastReviewAt, srv.catalogIndex = 0, srv.Step.Mono, srv.catalogApplied()
	srv.forgetUnlinked()
	linked := map[string]*Account{}
	for _, l := range srv.links {
		linked[l.account.name] = l.account
	}
	for _, name := range slices.Sorted(maps.Keys(linked)) { // sorted, so that simulated runs can be repeated
		linked[name].assess()
	}

	for _, l := range srv.links {
		l.review()
	}
	srv.scheduleReaders()
}

// catalogApplied returns the index of the catalog's last applied entry, or 0 on a server without JetStream.
func (srv *Server) catalogApplied() uint64 {
	if srv.hasJetStream() {
		return srv.Groups.Catalog().Applied()
	}
	return 0
}

func (srv *Server) hasJetStream() bool { return srv.Broker.Sessions().Info.JetStream }

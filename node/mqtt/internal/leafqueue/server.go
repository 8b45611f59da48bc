package leafqueue

import (
	"maps"
	"slices"
	"time"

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
// Instead, a review compares every link with the present facts, and corrects it (review.go). For example, when an
// operator creates a stream, the catalog of streams changes, the next step reviews all links, and each asks its far end
// for the new stream's subjects.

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
	// The embedded Server has what all of MQTT shares: the current Step, the Raft Groups, the Broker and the Peers.
	*gateway.Server
	host Host
	// jetStreamAccounts has the JetStream limits of accounts, and charges work to them.
	jetStreamAccounts *multiraft.Accounts
	clustered         bool

	// links are the links of all accounts, oldest first.
	links []*link
	// parkedReaders hand over the messages that have waited for a full stream; see parked.go.
	parkedReaders []*parkedReader
	// accounts has, by name, each account with a link or a gateway. unlinkedAccounts are those whose last link has
	// ended since the last review.
	accounts         map[string]*Account
	unlinkedAccounts []*Account

	// rejectedServers are the hubs' servers without JetStream that have been tried; see nojetstream.go.
	rejectedServers rejectedServers
	// batches leads the answers of streams back to the links; see answers.go.
	batches awaitedBatches
	// scheduled are the links and readers that the next Flush has to flush, each once.
	scheduled []flusher

	// The last review was at the monotonic time reviewedAt, and saw the catalog at catalogIndex. reviewAt is the time
	// for which the next has been requested, or 0.
	reviewedAt, reviewAt int64
	catalogIndex         uint64

	// importers and renamed are buffers that addForImporters reuses, so that it does not allocate them for each
	// message.
	importers []*broker.Importer
	renamed   []byte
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
	a := srv.account(conn.Account())
	l := &link{server: srv, account: a, conn: conn}
	if speaksProtocol := conn.Agreed(); !speaksProtocol {
		// The far end knows nothing of queues, as nats-server does not, so it will never greet.
		l.state, l.farGreeting = greeted, &crossing.Greeting{Readiness: crossing.CannotQueue}
	}
	srv.links, a.links = append(srv.links, l), append(a.links, l)
	conn.Attach(l)

	// A second link can change what the account wants: messages from one link may now have to go on to the other.
	wantedEverything := a.greeting.WantsEverything
	a.assess()
	if a.greeting.WantsEverything != wantedEverything {
		srv.ReviewSoon() // the other links have to tell their far ends
	}
	l.review()
	l.sendFrames() // the greeting must precede this side's subscriptions, which make the far end send messages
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
// and only forgets what it had found out for its links.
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

// ReviewAfter requests a review of all links, after a time at the latest.
func (srv *Server) ReviewAfter(d time.Duration) {
	if at := srv.Step.Mono + int64(d); srv.reviewAt == 0 || at < srv.reviewAt {
		srv.reviewAt = at
	}
}

// Flush ends a step of the server. It reviews the links if that is due, and then lets the scheduled ones move their
// messages.
func (srv *Server) Flush() {
	if len(srv.links)+len(srv.parkedReaders) == 0 {
		srv.reviewAt = 0
		srv.forgetUnlinked()
	} else if srv.reviewDue() {
		srv.review()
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
	return srv.reviewAt
}

// reviewDue reports whether a review has been requested, the last one is too old, or the catalog has changed since.
func (srv *Server) reviewDue() bool {
	now := srv.Step.Mono
	isRequested := srv.reviewAt != 0 && srv.reviewAt <= now
	isOverdue := time.Duration(now-srv.reviewedAt) >= reviewInterval
	return isRequested || isOverdue || srv.catalogIndex != srv.catalogApplied()
}

// review assesses each account that has links, then reviews each link, and schedules each reader.
func (srv *Server) review() {
	srv.reviewAt, srv.reviewedAt, srv.catalogIndex = 0, srv.Step.Mono, srv.catalogApplied()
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
	for _, r := range srv.parkedReaders {
		r.schedule()
	}
}

// catalogApplied returns the index of the catalog's last applied entry, or 0 on a server without JetStream.
func (srv *Server) catalogApplied() uint64 {
	if srv.hasJetStream() {
		return srv.Groups.Catalog().Applied()
	}
	return 0
}

func (srv *Server) hasJetStream() bool { return srv.Broker.Sessions().Info.JetStream }

// Package api answers requests on $JS.API: it reads the request, checks it in the order of the reference server, and
// answers from the state of the catalog and the streams, or proposes a command whose result completes the answer.
//
// It promises that a reply about a change is sent after the change is committed and applied, that reads are made behind
// a barrier of their group, and that what this version does not do is answered with the error that says so. It holds no
// state but counters: everything it decides it reads through Backend at that moment. It does not serve pull requests,
// which it only directs to their consumer.
//
// Its subpackages read stored messages (msgget), move leaders and replicas (admin), and publish events (advisory).
//
// Everything runs in the steps of one engine; callbacks may be called at once or in a later step, each exactly once.
package api

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/model/jsapi/jsrpc"
	"weir/model/meta"
	"weir/node/api/advisory"
	"weir/node/api/msgget"
	"weir/node/backup"
	"weir/spec/ident"
)

// State is what the node knows, read at the moment of the call.
type State interface {
	// Now is the wall clock in unix nanoseconds.
	Now() int64
	// Random is a number that nobody can guess, for names and ids.
	Random() uint64
	// Catalog is the applied state of the catalog.
	Catalog() *meta.Machine
	// Stream is the applied state of the stream of the group; false when this node does not hold it or cannot use it.
	Stream(group ident.Group) (Stream, bool)
	// Activity says how many pull requests wait at a consumer and whether the deliver subject of a push consumer has
	// interest.
	Activity(group ident.Group, consumer uint64) (waiting int, bound bool)
	// Pin returns the client that a consumer has pinned, "" for none, and since when. Unpin has it pin another one.
	Pin(group ident.Group, consumer uint64) (pinID string, since jsapi.Time)
	Unpin(group ident.Group, consumer uint64, priorityGroup string)
	// Mirror says how the stream of the group does as a mirror; nil when it is none.
	Mirror(group ident.Group) *jsapi.StreamSourceInfo
	// Sources says how the stream of the group does with each of its sources.
	Sources(group ident.Group) []*jsapi.StreamSourceInfo
	// Limits are the limits of the account; false when JetStream is not enabled for it.
	Limits(account string) (*jsapi.Limits, bool)
}

// Groups carry out what changes or reads replicated state.
type Groups interface {
	// Barrier calls then once everything that was committed in the group before the call is applied here, or with the
	// reason for which that cannot be known.
	Barrier(group ident.Group, then func(*jsapi.Error))
	// Consult calls done with whether this node leads the group and a majority of it answers.
	Consult(group ident.Group, done func(bool))
	// Propose has the command applied by the group and calls done with its Result effect; Err is set when it was refused
	// or when the group cannot tell. The effect is valid during the call.
	Propose(group ident.Group, c *command.Command, done func(*effect.Effect))
	// Fetch reads the bytes of a message.
	Fetch(group ident.Group, seq uint64, done func(msgget.Message, msgget.Reading))
	// Later calls then in a later step, once others have had their turn: long work is done in slices. What is kept until then takes
	// so many bytes. It reports false when too much waits already for the account; then the request has to be refused.
	Later(account string, bytes int, then func()) bool
	// Turn reports whether long work for an account may be done now: it has not had more than its share of the server's time.
	Turn(account string) bool
	// Charge notes that the step does work for the account that takes about so many nanoseconds.
	Charge(account string, nanos int64)
}

// Broker carries messages to clients.
type Broker interface {
	// Reply publishes a message of the server in the account. It owns header and body.
	Reply(account, subject string, header, body []byte)
	// HasInterest reports whether anybody in the account listens on the subject.
	HasInterest(account, subject string) bool
	// Pull hands a pull request to the delivery of its consumer. The request is valid during the call.
	Pull(group ident.Group, consumer uint64, r *Request)
}

// Archives carries streams to and from clients.
type Archives interface {
	// Backup sends the stream as it is now. The order lacks the View, which the callee takes, and Current.
	Backup(order *backup.Backup)
	// Restore begins to take an archive, and returns the subject to which a client is to send it.
	Restore(order *backup.Restore) (deliver string, err error)
	// HasRoom reports why the stream of the group takes no further messages of so many bytes, or nil.
	HasRoom(group ident.Group, bytes int) *jsapi.Error
}

// Backend is everything the package needs from its node.
type Backend struct {
	State
	Groups
	Broker
	// Archives carries streams to and from clients.
	Archives
	// Cluster is nil on a server on its own.
	Cluster
}

// Request is a message published to an API subject.
type Request struct {
	// Account is the account of the requester.
	Account string
	// Subject begins with $JS.API., whatever prefix the client used.
	Subject string
	// Reply is where the answer goes; requests without one are carried out and not answered.
	Reply string
	// Header and Body are valid during Handle only.
	Header, Body []byte
	// Client describes the requester for the audit; nil leaves it out.
	Client func() *jsevent.ClientInfo
}

//go:generate go tool stringer -type=Outcome,form -output=enum_string.go

// Outcome is what became of a request.
type Outcome uint8

// The outcomes.
const (
	// Handled: the request is answered now or later, or asks for no answer.
	Handled Outcome = iota
	// Ignored: nobody answers such a subject, and nobody says so.
	Ignored
	// NoResponders: nobody answers, and the requester is told so.
	NoResponders
)

// Config is the fixed part of an API.
type Config struct {
	// ServerName and Domain appear in responses.
	ServerName, Domain string
	// Cluster is the name of the cluster, "" for a server on its own.
	Cluster string
	// UniqueTag is the prefix of the tag in which the servers of a stream have to differ, "" for no such rule.
	UniqueTag string
	// Strict refuses unknown JSON fields.
	Strict bool
	// SystemAccount is the account that has no streams, and is told so on every subject of the API.
	SystemAccount string
	// PendingBytes is the default and the cap of the bytes of one batch of a direct get.
	PendingBytes int
	// Panicked is told of a panic that has cost the answer to the request on a subject, while its stack is there.
	Panicked func(subject string, cause any)
}

// API answers requests. It is not safe for concurrent use.
type API struct {
	// Advisories publishes the events of JetStream.
	Advisories *advisory.Publisher

	config   Config
	backend  Backend
	counters map[string]*jsrpc.APIStats
	// unconfirmed are the deletions that were answered as such.
	unconfirmed map[streamName]deletion
	// scans holds the queue of each account that has a scan in progress.
	scans map[string]*scanQueue
}

// New returns an API on the backend.
func New(config Config, backend Backend) *API {
	a := &API{config: config, backend: backend, counters: make(map[string]*jsrpc.APIStats), unconfirmed: make(map[streamName]deletion)}
	a.scans = make(map[string]*scanQueue)
	a.Advisories = &advisory.Publisher{World: advising{&a.backend, a}, Cluster: config.Cluster, Domain: config.Domain, SystemAccount: config.SystemAccount}
	return a
}

// SetPendingBytes changes Config.PendingBytes for batches that begin from now on.
func (a *API) SetPendingBytes(n int) { a.config.PendingBytes = n }

// Stats returns the number of requests of the account that were answered, and of those that were refused.
func (a *API) Stats(account string) jsrpc.APIStats {
	return *a.stats(account)
}

func (a *API) stats(account string) *jsrpc.APIStats {
	s := a.counters[account]
	if s == nil {
		s = &jsrpc.APIStats{Level: jsapi.APILevel}
		a.counters[account] = s
	}
	return s
}

// Total returns the sums of all accounts.
func (a *API) Total() jsrpc.APIStats {
	total := jsrpc.APIStats{Level: jsapi.APILevel}
	for _, s := range a.counters { // order-free: sums
		total.Total += s.Total
		total.Errors += s.Errors
	}
	return total
}

// largeBytes is the size from which on requests are charged to their account, and wait for its turn.
const largeBytes = 8 << 10

// About how long it takes to read and check a byte of a request, to make the shortest answer, a byte of one, and to ask for a stream
// that is listed.
const (
	listedNanos = 10_000
	readNanos   = 100
	answerNanos = 20_000
	writeNanos  = 30
)

// Handle answers the request, now or later. In a cluster it belongs on the leader of the request's Target.
func (a *API) Handle(r *Request) Outcome {
	e, args, ok := a.endpoint(r)
	if !ok {
		return Ignored
	}
	c := a.call(e, args, r)
	if len(r.Body) < largeBytes {
		return a.handle(c, r)
	}
	ready := a.backend.Turn(r.Account)
	a.backend.Charge(r.Account, int64(len(r.Body))*readNanos)
	if ready {
		return a.handle(c, r)
	}
	kept := r.copied()
	if !a.backend.Later(r.Account, len(r.Body), func() {
		if a.handle(c, kept) == NoResponders {
			c.status("503")
		}
	}) {
		c.overloaded()
	}
	return Handled
}

// overloaded answers that too much waits already for the account.
func (c *call) overloaded() {
	if c.endpoint.failed == nil {
		c.status("503 " + jsapi.CodeInsufficientResources.Err().Description)
		return
	}
	c.refuse(jsapi.CodeInsufficientResources.Err())
}

func (a *API) handle(c *call, r *Request) Outcome {
	e := c.endpoint
	if e.direct != nil {
		return e.direct(c, r)
	}
	if a.clustered() && (e.catalog || c.stream != "") {
		c.kept = r.copied()
	}
	c.begin(r)
	if e.bodyFirst == nil || e.bodyFirst(c, r.Body) {
		if c.admit(r) {
			e.run(c, r.Body)
		}
	}
	return Handled
}

// endpoint returns who answers the request; false when nobody does, and says so.
func (a *API) endpoint(r *Request) (*endpoint, arguments, bool) {
	e, args, ok := find(r.Subject)
	system := a.config.SystemAccount != "" && r.Account == a.config.SystemAccount
	switch {
	case ok && e.system && a.clustered():
		return e, args, system
	case system && (!ok || e.kind != jsrpc.TypeAccountInfo):
		return &systemEndpoint, arguments{}, true
	}
	return e, args, ok && !e.system
}

func (a *API) call(e *endpoint, args arguments, r *Request) *call {
	c := &call{api: a, backend: &a.backend, endpoint: e, account: r.Account, subject: r.Subject, reply: r.Reply}
	c.bytes = len(r.Body)
	c.stream, c.consumer, c.tail = args.stream, args.consumer, args.tail
	return c
}

// Package mirror copies the messages of streams to their mirrors, and to the streams that have them as sources.
//
// The mirror's leader requests the next messages from the origin's leader, proposes them to its own group, and repeats once they are
// applied. A request waits at the origin until there are new messages, so an up-to-date mirror causes no traffic. A mirror that is
// behind gets many responses to one request; see round.go.
//
// Messages are copied in order, without gaps and exactly once, and a stuck mirror reports why. Only committed messages are sent.
//
// The position of a copy is replicated state, and changes in the entry that stores the copied message: see stream.Machine.Copied for a
// mirror and stream.Machine.Sourced for a source. Everything in a Copier is soft state. It reads no clock and does no I/O.
//
// A source differs from a mirror only in the proposed commands: its messages get new sequences and a Nats-Stream-Source header. Each source
// is copied independently.
//
// To read the side of the copy, begin with lifecycle.go, which has the states of a mirror, and go on with task.go, ask.go and follower.go.
// origin.go is the side that answers.
//
// The engine drives a Copier: Configure and Lost on leadership changes; Stored, Changed, ConsumerCreated, OriginFound and
// ReconcileFeeds on stream events; HandleRequest and
// HandleResponse for frames; Flush and Tick for due work.
package mirror

import (
	"cmp"
	"maps"
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/heap"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/internal/step"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Env is the part of the server that a Copier uses. Streams are identified by their groups.
type Env interface {
	// Stream returns the applied state of a stream, for reading; nil when this server has no replica of it.
	Stream(group ident.Group) *stream.Machine
	// Term is the term in which this server serves a stream as its leader; 0 when it does not.
	Term(group ident.Group) uint64
	// Incarnation returns a nonzero id for the sequence space of a replica here. It changes whenever sequences may be used again.
	Incarnation(group ident.Group) uint64
	// Predecessor returns the incarnation before a rescue of a stream led here, and the last sequence that the two have in common. It
	// returns zeros if the present incarnation did not begin with a rescue.
	Predecessor(group ident.Group) (incarnation, shared uint64)
	// Lineage returns the incarnations whose messages a stream led here has.
	Lineage(group ident.Group) stream.Lineage
	// Origin finds a stream by its name in the account of a mirror, and the server that leads it, 0 when that is not known.
	// The group is 0 when there is no such stream.
	Origin(mirror ident.Group, name string) (group ident.Group, leader ident.Server)
	// Identity returns the id under which clients see an incarnation of a stream.
	Identity(group ident.Group, incarnation uint64) string
	// Entry returns a stream of the catalog here, or nil.
	Entry(group ident.Group) *meta.Stream
	// Copiers returns the streams of the catalog that copy the one of the group.
	Copiers(group ident.Group) []*meta.Stream
	// HasInterest reports whether a subject has a subscriber in the stream's account.
	HasInterest(group ident.Group, subject string) bool
	// CatalogReadBarrier calls then once the catalog here is as new as that of its leader, or with false when that can not be known.
	CatalogReadBarrier(then func(ok bool))
	// CanPropose reports whether commands can be proposed to a stream that is led here.
	CanPropose(group ident.Group) bool
	// CanStore reports whether commands that store messages can be proposed to a stream now.
	CanStore(group ident.Group) bool
	// Propose adds a command to the next entry of a group, which keeps nothing of c. done gets the result once it is applied,
	// or nil when that can not be known any more.
	Propose(group ident.Group, c *command.Command, done func(*effect.Effect))
	// Readable reports whether this server has a sound replica of a stream, which need not be the leader.
	Readable(group ident.Group) bool
	// CanFetch reports whether further reads of a stream can be queued.
	CanFetch(group ident.Group) bool
	// Fetch reads a message, at once or in a later step. done gets nil if the message is gone, and an error if it is stored but unreadable.
	// Its bytes are immutable.
	Fetch(group ident.Group, seq uint64, done func(m *msgstore.Msg, err error))
	// Listen subscribes to a subject in the stream's account until stop is called. take must not retain the message. The interest is
	// propagated to other servers, accounts and domains.
	Listen(group ident.Group, subject string, take func(m *bridge.Message)) (stop func())
	// Publish publishes in the stream's account and reports whether there was a subscriber.
	Publish(group ident.Group, m *bridge.Message) bool
	// Synced reports false while a stream with persist_mode async shows messages that a crash could take back. They must not be copied.
	Synced(group ident.Group) bool
	// KeepsUp reports whether another server should be sent more messages. It is true for one without a session.
	KeepsUp(server ident.Server) bool
	// Heard returns the monotonic time of the last frame from a server, or 0 without a session.
	Heard(server ident.Server) int64
	// LeafReceivedAt returns the monotonic time at which bytes of a message last arrived on a leaf connection of the stream's account, or 0.
	LeafReceivedAt(group ident.Group) int64
	// Send sends a frame to another server, which keeps nothing of f. Without a session with that server the frame is lost.
	// It reports false, and sends nothing, when f has messages and too many bytes are already on their way there.
	Send(to ident.Server, f *peerwire.Frame) bool
}

// Config is the fixed part of a Copier.
type Config struct {
	// Server is the id of this server.
	Server ident.Server
	// Boot distinguishes this run of the process from all earlier ones of the same data.
	Boot uint64
	// Domain is the JetStream domain, or "".
	Domain string
}

// Copier serves the mirrors that are led here, and the requests for streams that are led here. It is not safe for
// concurrent use.
type Copier struct {
	env    Env
	step   *step.Context
	config Config
	timers heap.Heap[timer]

	tasks map[ident.Group][]task // by the group of the mirror, or of the stream with sources
	// unsettled counts, by group, the followers that are settling.
	unsettled map[ident.Group]int
	requests  map[uint64]requester // by the token of the open request
	lastToken uint64
	keptBytes int // in the buffers of all followers of external origins
	// windowsBytes is the sum of the windows of all followers.
	windowsBytes int

	due      []*request                 // requests to be answered, the oldest first
	waiting  map[ident.Group][]*request // requests that wait for new messages, by the group of the origin
	rounds   []*request                 // requests whose next response is due, the oldest first
	spent    cost.Work                  // on responses in this step
	reads    int                        // first responses of rounds whose messages are being read
	releases map[ident.Group]int        // open releases of external copies, by the group of the origin
	armed    bool                       // a timer is set for the requests that were postponed

	feeds map[ident.Group]*feeds // by the group of the origin
	// burst counts the origins whose feeds were found to need work at the time burstAt.
	burst   int
	burstAt int64
}

// New returns a Copier that serves no stream yet.
func New(env Env, context *step.Context, config Config) *Copier {
	return &Copier{
		env: env, step: context, config: config, lastToken: config.Boot << 24,
		tasks: map[ident.Group][]task{}, requests: map[uint64]requester{}, waiting: map[ident.Group][]*request{},
		feeds: map[ident.Group]*feeds{}, unsettled: map[ident.Group]int{}, releases: map[ident.Group]int{},
	}
}

// stagger returns how long the work on a source waits if it follows that on so many others. All sources of a stream would fill a long step.
func stagger(others int) (nanos int64) {
	const together, apartNanos = 32, 2e6
	return int64(others/together) * apartNanos
}

// Configure starts or stops copying into a stream according to its configuration. Call it when this server becomes the leader and after
// each update.
func (c *Copier) Configure(group ident.Group) {
	if c.env.Term(group) == 0 {
		c.unfollow(group)
		return
	}
	c.Stored(group) // the requests for it may need feeds now
	before := c.bySource(group)
	var all []task
	var begin []*follower
	seen := make(map[string]bool)
	config := c.env.Stream(group).Config()
	for _, origin := range config.Copied() {
		source := ""
		if config.Mirror == nil {
			source = origin.IndexName()
		}
		if seen[source] {
			continue // earlier versions accepted duplicate external sources
		}
		seen[source] = true
		f := before[source]
		delete(before, source)
		if f == nil {
			f = newFollower(group, source)
			f.audience.begin(c.step.Mono)
			begin = append(begin, f)
		}
		f.config = origin
		all = append(all, f)
	}
	for _, t := range c.tasks[group] { // in a fixed order, since stopping one sends frames
		f, copies := t.(*follower)
		if !copies {
			c.end(t) // the stream's state says what is left of its work
			continue
		}
		if before[f.source] == f {
			c.end(f)
			c.awaitProposals(f)
		}
		c.releaseConsumer(f)
	}

	releaser := c.newReleaser(group)
	if releaser != nil {
		all = append(all, releaser)
	}
	for i, d := range c.departures(group) {
		all = append(all, d)
		c.setAlarm(d, departureNanos+stagger(i))
	}
	c.tasks[group] = all
	if len(all) == 0 {
		delete(c.tasks, group)
	}

	others := 0
	for _, f := range begin {
		c.start(f, stagger(others))
		others += 1 + len(f.config.SubjectTransforms)/16 // a request indexes their filters
	}
	if releaser != nil {
		c.start(releaser, stagger(others))
	}
}

// start lets a new task ask after a delay, which may be 0.
func (c *Copier) start(t task, nanos int64) {
	if nanos == 0 {
		c.request(t)
	} else {
		c.setAlarm(t, nanos)
	}
}

// Lost stops serving a stream that is deleted or no longer led here. Waiting mirrors are told to find the new leader.
func (c *Copier) Lost(group ident.Group) {
	c.unfollow(group)
	delete(c.feeds, group)
	waiting := c.waiting[group]
	delete(c.waiting, group)
	for _, q := range waiting {
		c.respond(q, &response{unknown: true})
	}
}

// Stored wakes the requests that wait for a new message or a consumer change in the stream.
func (c *Copier) Stored(group ident.Group) {
	if waiting := c.waiting[group]; len(waiting) > 0 {
		c.due = append(c.due, waiting...)
		clear(waiting)
		c.waiting[group] = waiting[:0]
	}
}

// Changed resumes a stream's stopped followers after a removal or a configuration change.
func (c *Copier) Changed(group ident.Group) {
	for _, t := range c.tasks[group] {
		wasStopped := t.life().note(resumed)
		if wasStopped {
			c.request(t)
		}
	}
}

// OriginFound resumes a stream's tasks after an origin was created or elected a leader.
func (c *Copier) OriginFound(group ident.Group) {
	for _, t := range c.tasks[group] {
		if r := c.requests[t.life().token]; r != nil && r.misdirected(c) {
			c.closeRequest(r) // a former leader that is frozen or cut off does not return the request
		}
		t.life().note(resumed)
		c.request(t)
	}
}

// ServerLost drops a disconnected server's requests and resends those addressed to it.
func (c *Copier) ServerLost(id ident.Server) {
	for _, group := range slices.Sorted(maps.Keys(c.tasks)) {
		for _, t := range c.tasks[group] {
			if r := c.requests[t.life().token]; r != nil && r.life().to == id {
				r.serverLost(c)
			}
		}
	}
	inRound := func(q *request) bool { return q.from == id && q.follows != 0 }
	c.rounds = slices.DeleteFunc(c.rounds, inRound)
	c.due = slices.DeleteFunc(c.due, inRound)
	for group, waiting := range c.waiting { // order-free: each list is filtered by itself
		c.waiting[group] = slices.DeleteFunc(waiting, func(q *request) bool { return q.from == id })
	}
}

// Deadline is the time at which the Copier wants a Tick; 0 when it does not.
func (c *Copier) Deadline() int64 {
	if len(c.rounds) > 0 {
		return c.step.Mono // a delivery from an external origin can begin a round after Flush
	}
	if c.timers.Len() == 0 {
		return 0
	}
	return c.timers.Top().at
}

// Tick acts on the deadlines that have passed. Call it once in each step, before Flush.
func (c *Copier) Tick() {
	c.spent = 0
	for c.timers.Len() > 0 && c.timers.Top().at <= c.step.Mono {
		switch t := c.timers.Pop(); t.group {
		case postponed:
			c.armed = false // Flush answers them
		default:
			if t.source == reconciliation {
				c.reconcileBehindBarrier(t.group)
				continue
			}
			c.tick(t)
		}
	}
}

// timer is a deadline of a mirror, or of all requests that were postponed.
type timer struct {
	at     int64
	group  ident.Group
	source string // as in lifecycle
}

// postponed is the group of the timer for postponed requests: no stream has it.
const postponed = 0

// Before orders by time and breaks ties deterministically.
func (t timer) Before(o timer) bool {
	return cmp.Or(cmp.Compare(t.at, o.at), cmp.Compare(t.group, o.group), cmp.Compare(t.source, o.source)) < 0
}

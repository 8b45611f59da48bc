package delivery

import (
	"maps"
	"slices"

	"weir/model/consumer"
	"weir/spec/ident"
)

// The server of a reader loses deliveries when it stops, when it fails, or when its route breaks. Under the ack policy "all", the reader's
// next ack would cover them. So the leader remembers the carriers of the latest deliveries, which are the servers that pass them on, and
// repeats from the ack floor (repeat.go) when it loses one.
//
// The end of a session shows such a loss, but the reader can be back sooner, through another server. So before the leader delivers by
// another way, the former carriers must answer a round trip, and must not be leaving. A reader moves only after its server has failed it.
// Hence any round trip that began after the new way had appeared is proof enough, and workers that share a consumer share their round trips.
// One round trip for each connection would not do, because a reader with a pool of connections moves to one that the leader already knows.

// CarrierEnv is the part of Env that concerns the servers of readers.
type CarrierEnv interface {
	RoundTripEnv
	// AppendSubscribed appends the servers whose plain subscriptions spell out the most bytes of a subject, and returns that number. The
	// others, such as one to ">", only overhear the subject.
	AppendSubscribed(dst []Session, group ident.Group, subject []byte) (servers []Session, spelled int)
	// Reader returns how many bytes of a subject its closest subscriptions spell out. If those are plain ones on a single other server, it also
	// returns that server. Silent servers do not count beside one that is heard.
	Reader(group ident.Group, subject []byte) (spelled int, only ident.Server)
	// Term returns the Raft term in which this server leads a stream, or 0 if there is no cluster.
	Term(group ident.Group) uint64
	// ResumeTransfer has a handover of the stream, if there is one, call Dispatcher.AwaitsDeliveries again, possibly at once.
	ResumeTransfer(group ident.Group)
}

// way is the servers that carry the deliveries for a pull request or a deliver subject, and since when the leader has known them.
type way struct {
	servers []Session
	since   moment
}

// carriers is what a leader knows of the unacknowledged deliveries that may not have reached the reader. The zero value knows of none.
type carriers struct {
	// latest have carried the latest delivery, by the way that began at waySince. All earlier carriers have answered for their deliveries.
	latest   []Session
	waySince moment
	// sentAt is the moment of the latest delivery, and through the highest stream sequence so far.
	sentAt  moment
	through uint64
	// recent are all carriers since the reader last acknowledged everything.
	recent []Session
	// dismissed have caused a repetition. While such a server is leaving or silent, a reader cannot return there, so it does not count as
	// a carrier again. Otherwise its remaining workers or subscriptions would cause one repetition after another.
	dismissed []Session
	// waiting says that the consumer is in shared.awaitingTrips.
	waiting bool
}

func (k *carriers) forget() { k.latest, k.recent = k.latest[:0], k.recent[:0] }

// continues reports whether a reader at the end of a way cannot have left the latest carriers.
func (k *carriers) continues(w *way) bool {
	return w.since == k.waySince || len(w.servers) == 1 && slices.Equal(w.servers, k.latest)
}

// atRisk returns the carriers whose loss calls for a repetition.
func (c *activeConsumer) atRisk() []Session {
	k := &c.carriers
	if len(k.latest) == 0 {
		return nil
	}
	if state := c.state(); state == nil || !c.repeatsAfterFailure() || state.AckFloor().Stream >= k.through {
		k.forget()
	}
	return k.latest
}

// wayOf returns the present way of a pull request, or with nil that of the deliver subject.
func (c *activeConsumer) wayOf(r *request) *way {
	var w *way
	if r == nil {
		var spelled int
		w = &c.push.way
		c.sessions, spelled = c.env.AppendSubscribed(c.sessions[:0], c.key.group, c.push.subject)
		if spelled < len(c.push.subject) {
			c.sessions = c.sessions[:0] // a subscription with a wildcard is never the reader of a push consumer
		}
	} else {
		w = &r.way
		c.sessions, _ = c.env.AppendSubscribed(c.sessions[:0], c.key.group, r.inbox)
		// The server that keeps a request passes its deliveries on, even if the subscriber is elsewhere.
		if outlet := c.outletOf(r); outlet != c.self {
			if s := c.env.Peer(outlet.Server).Session; !slices.Contains(c.sessions, s) {
				c.sessions = append(c.sessions, s)
			}
		}
	}

	if !slices.Equal(w.servers, c.sessions) {
		w.servers = append(w.servers[:0], c.sessions...)
		w.since = c.trips.now()
	}
	return w
}

// prepareWay notes the way of a new request. The round trips that its messages may need then run while their Deliver is being committed.
func (c *activeConsumer) prepareWay(r *request) {
	if !c.repeatsAfterFailure() {
		return
	}
	if w := c.wayOf(r); !c.carriers.continues(w) && len(c.atRisk()) > 0 {
		for _, s := range c.carriers.recent {
			c.trips.ask(s, w.since)
		}
	}
}

// mayCarry reports whether a message may be sent to its recipient now, and if so notes its carriers. If not, the outbox is either held
// for a round trip, or has been emptied for a repetition.
func (o *outbox) mayCarry(it *item) bool {
	c, k := o.consumer, &o.consumer.carriers
	if !c.repeatsAfterFailure() || it.request != nil && it.request.lost {
		return true
	}
	w := c.wayOf(it.request)
	if len(w.servers) == 0 {
		return true
	}

	// A reader that has moved away leaves its subscription on a silent server. While it is not subscribed anywhere else, messages would go
	// only there, and the end of that session would repeat nothing.
	mayArrive := func(s Session) bool { return !slices.Contains(k.dismissed, s) || !c.env.Peer(s.Server).Silent }
	if it.request == nil && !slices.ContainsFunc(w.servers, mayArrive) {
		o.holdForTrips()
		return false
	}

	if !k.continues(w) {
		if it.request != nil && !c.env.HasInterest(c.key.group, it.request.inbox) {
			c.pull.drop(it.request) // the way leads only to those who overhear the inbox
			return true
		}
		pending := false
		for _, former := range c.atRisk() {
			// The answer of a leaving server is awaited too, because the pull requests that it has taken arrive before that.
			result, peer := c.trips.ask(former, w.since), c.env.Peer(former.Server)
			if result == tripFailed || result == tripAnswered && (peer.Leaving || peer.Silent) {
				c.repeatAfterLossOf(former)
				return false
			}
			pending = pending || result == tripPending
		}
		if pending {
			o.holdForTrips()
			return false
		}
	}

	c.noteCarriers(w.servers)
	k.waySince, k.sentAt, k.through = w.since, c.trips.now(), max(k.through, it.streamSeq)
	return true
}

// holdForTrips has the outbox drained again when a round trip has ended.
func (o *outbox) holdForTrips() {
	o.consumer.awaitTrips()
	o.heldUntil = after(o.now, RetryNanos) // nothing reports that a server has fallen silent
	o.consumer.arm(o.heldUntil)
}

// noteCarriers replaces the latest carriers.
func (c *activeConsumer) noteCarriers(servers []Session) {
	k := &c.carriers
	k.latest = k.latest[:0]
	for _, s := range servers {
		if at := slices.Index(k.dismissed, s); at >= 0 {
			if p := c.env.Peer(s.Server); p.Leaving || p.Silent {
				continue
			}
			k.dismissed = slices.Delete(k.dismissed, at, at+1) // it has recovered, so its next failure is a new one
		}
		k.latest = append(k.latest, s)
		if !slices.Contains(k.recent, s) {
			k.recent = append(k.recent, s)
		}
	}
}

// repeatAfterLossOf takes the unsent deliveries back, and begins at the ack floor.
func (c *activeConsumer) repeatAfterLossOf(lost Session) {
	if c.env.Peer(lost.Server).Session == lost {
		c.carriers.dismissed = append(c.carriers.dismissed, lost) // noteCarriers keeps dismissed servers out of latest, so it is new here
	}
	c.beginRepetition(c.state())
	c.out.recallAll()

	// The reader may have left requests behind, whose inboxes a leaving or silent server keeps alive. They would swallow the repeats.
	elsewhere := func(s Session) bool { return s != lost }
	c.pull.waiting.filter(func(r *request) bool {
		keptThere := r.outlet == lost.Outlet && r.outlet != c.self
		leadsOnlyThere := len(r.way.servers) > 0 && !slices.ContainsFunc(r.way.servers, elsewhere)
		if !keptThere && !leadsOnlyThere {
			return true
		}
		c.pull.end(r, statusRequestTimeout)
		return false
	})
}

// ServerDown reports that the session with another server has ended.
func (d *Dispatcher) ServerDown(now int64, server ident.Server) {
	d.now = now
	delete(d.trips.to, server)

	ended := func(s Session) bool { return s.Server == server }
	for _, group := range slices.Sorted(maps.Keys(d.groups)) {
		for _, c := range d.groups[group].consumers {
			k := &c.carriers
			k.recent, k.dismissed = slices.DeleteFunc(k.recent, ended), slices.DeleteFunc(k.dismissed, ended)
			if at := slices.IndexFunc(c.atRisk(), ended); at >= 0 {
				c.repeatAfterLossOf(k.latest[at])
			}
		}
	}
}

// awaitTrips has the consumer resumed when the next round trip ends.
func (c *activeConsumer) awaitTrips() {
	if !c.carriers.waiting {
		c.carriers.waiting = true
		c.awaitingTrips = append(c.awaitingTrips, c)
	}
}

// resumeAfterTrips continues the outboxes and the handovers that wait for round trips, if one has ended.
func (d *Dispatcher) resumeAfterTrips() {
	for d.trips.ended {
		d.trips.ended = false
		due := d.awaitingTrips
		d.awaitingTrips = nil
		for _, c := range due {
			c.carriers.waiting = false
			if !c.closed {
				c.out.drain()
				c.mark()
			}
			d.env.ResumeTransfer(c.key.group)
		}
	}
}

// AwaitsDeliveries reports whether a handover of a stream should wait, because deliveries under the ack policy "all" may still be on a
// route. The successor could not tell if that route broke, so without the wait it would have to repeat them.
func (d *Dispatcher) AwaitsDeliveries(now int64, group ident.Group) (awaits bool) {
	d.now = now
	g := d.groups[group]
	if g == nil || d.Sending() {
		return g != nil
	}

	for _, c := range g.consumers {
		c.windUp()
		awaits = awaits || c.confirmation.inTransit()
	}
	for _, c := range g.consumers {
		pending := false
		for _, s := range c.atRisk() {
			pending = d.trips.ask(s, c.carriers.sentAt) == tripPending || pending
		}
		if !pending {
			continue
		}
		if c.needsRecall() {
			c.out.recallAll() // each further delivery would need another round trip
		}
		c.awaitTrips()
		awaits = true
	}
	return awaits
}

// bequeathCarriers names the carriers as outlets, for the next leader. It returns false if that leader has to repeat instead.
func (c *activeConsumer) bequeathCarriers() bool {
	servers := c.atRisk()
	inDoubt := func(s Session) bool { return c.trips.result(s, c.carriers.sentAt) != tripAnswered }
	switch {
	case len(servers) == 0:
		return true
	case slices.ContainsFunc(servers, inDoubt):
		return false
	}

	for _, s := range servers {
		c.outlets.use(c.now, s.Outlet)
	}
	named := c.proposeOutlets()
	if c.push != nil {
		c.outlets.all = nil // if the handover fails, deliveries must not wait for outlets
	}
	return named
}

// inheritCarriers takes the outlets that the previous leader has named for the carriers of the pending messages.
func (c *activeConsumer) inheritCarriers(state *consumer.State) {
	if !c.repeatsAfterFailure() || state.NumAckPending() == 0 {
		return
	}

	var servers []Session
	for _, o := range state.Outlets() {
		s := c.env.Peer(o.Server).Session
		if s.Outlet != o {
			c.beginRepetition(state)
			return
		}
		servers = append(servers, s)
	}
	if len(servers) == 0 && c.push != nil {
		servers = c.wayOf(nil).servers // the previous leader could not name any
	}
	c.noteCarriers(servers)
	c.carriers.through = state.Delivered().Stream
}

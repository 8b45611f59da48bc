package mirror

import (
	"cmp"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/assert"
	"weir/spec/ident"
)

const (
	// BytesMax is how many bytes of messages a response has, beyond the first message.
	BytesMax = 256 << 10
	// skipMax is how far a mirror with a filter looks ahead for a matching message before it records how far it has come.
	skipMax = 1 << 16
	// requestNanos is how long a request stays open before it is sent again.
	requestNanos = int64(300e9)
	// retryNanos and retryMaxNanos are the first and the longest delay before a request that failed is sent again. Each
	// failure doubles the delay.
	retryNanos    = int64(50e6)
	retryMaxNanos = int64(2e9)
	// failuresMax is the number of failures after which the delay is the longest.
	failuresMax = 10
)

// follower copies one origin into a stream led here. It is waiting for a response, for its proposals or for its alarm, or it has stopped.
type follower struct {
	group ident.Group
	// source is the index name of the source, "" for a mirror; config is its configuration, and mappings the result of transforms.
	source string
	config *jsapi.StreamSource
	// selection is the filter and the transform of a source as Nats-Stream-Source shows them.
	selection string
	mappings  []*subject.Mapping
	ended     bool // permanently stopped
	// token identifies the open request, 0: none; to is the server that it was sent to.
	token uint64
	to    ident.Server
	// askedAt is when it was first sent, or got its latest response. repeats counts the requests that were sent again since the copy was
	// last up to date.
	askedAt int64
	repeats int
	// responseBytes is the size of response that it asks of another server; see pace.go.
	responseBytes int
	round         round
	throughput    throughput
	replica       replicaProgress
	// leaderlessSince is when the origin was first found without a leader that can be reached, or 0 if it has one.
	leaderlessSince int64
	// proposed counts the commands that are proposed and not applied; refused is the error of the first that was refused.
	proposed int
	refused  *jsapi.Error
	// proposedThrough is the position that the copy has once they are applied.
	proposedThrough uint64
	// origin, incarnation and identity are the group, the incarnation and the client-visible identity of the stream asked last.
	incarnation uint64
	origin      ident.Group
	identity    string
	// scanned is the sequence up to which the origin has no further message for the mirror.
	scanned uint64
	// starting is set until the first message, if the origin had messages when the copy began. gapThrough is the end of the last gap.
	starting   bool
	gapThrough uint64
	// stopped says that nothing can be copied before the mirror or its origin changes.
	stopped bool
	// diverged is set from when a mirror learns of another incarnation of its origin until it follows that.
	diverged bool
	// alarm is the time at which the request is sent (again), 0: never. armed is the time of the timer for it, which may fire
	// earlier: a busy mirror sends thousands of requests in the life of one timer.
	alarm, armed int64
	failures     int // consecutive failed requests

	// external is set for an origin in another account or domain.
	external *external
	// taken is what a source passes over in this incarnation, or nil before its first messages; see handover.go.
	taken *stream.Taken
	// awaited is set if it counts in Copier.unsettled.
	awaited bool
	// unreleased is what is left to do for the follower that releases jobs; see release.go.
	unreleased []stream.SourceSpan
	// departure is set for a follower that copies nothing, but tells an external origin of sources that have ended.
	departure *departure

	// For Info: the current error, the lag at the last response, and the time of that response (0 before the first).
	err *jsapi.Error
	// recreation is the last err that said that the origin was recreated.
	recreation *jsapi.Error
	lag        uint64
	heard      int64

	scratch []byte // of gather
}

// unfollow stops copying into a stream that is no longer led here.
func (c *Copier) unfollow(group ident.Group) {
	for _, f := range c.followers[group] {
		c.end(f)
	}
	delete(c.followers, group)
}

func (c *Copier) end(f *follower) {
	c.closeRequest(f)
	c.finishRound(f)
	f.ended = true
	f.departure.cancel()
	if f.external != nil {
		f.external.waiting = nil
		f.external.disconnect()
		f.external.gap.cancel()
		c.drop(f.external, f.external.through)
	}
}

func (c *Copier) closeRequest(f *follower) {
	delete(c.requests, f.token)
	f.token, f.to = 0, 0
}

// request asks the origin for the next messages, unless a request is open or messages are still being applied.
func (c *Copier) request(f *follower) {
	if !f.ended && f.token == 0 && f.proposed == 0 {
		c.ask(f)
	}
}

// ask sends a request. If it repeats the open one, the response to either counts: the first may just be slow to cross its route.
func (c *Copier) ask(f *follower) {
	token, askedOf, askedFor := f.token, f.to, f.origin
	c.closeRequest(f)
	c.finishRound(f)
	if c.unsettled[f.group] > 0 {
		return // settled resumes it
	}
	if f.departure != nil {
		c.depart(f)
		return
	}
	if f.releases() {
		c.askRelease(f)
		return
	}

	mirror := c.env.Stream(f.group)
	config := f.config
	origin, leader := ident.Group(0), c.config.Server
	if config.External == nil {
		origin, leader = c.env.Origin(f.group, config.Name)
	}
	if origin == 0 && config.External == nil {
		f.err, f.alarm = jsapi.CodeStreamNotFound.Err(), 0
		return // OriginFound resumes it
	}
	if leader == 0 || leader != c.config.Server && c.env.Heard(leader) == 0 {
		f.leaderlessSince = cmp.Or(f.leaderlessSince, c.step.Mono)
		c.retry(f)
		return
	}
	f.leaderlessSince = 0
	if !c.hasStorage(f) {
		c.retry(f)
		return
	}
	copied := f.copied(mirror)
	if origin != 0 && (f.origin != origin || f.incarnation != copied.Incarnation) {
		f.origin, f.incarnation = origin, copied.Incarnation
		f.identity = c.env.Identity(origin, copied.Incarnation)
	}
	if c.mustRewind(f) {
		c.begin(f, &response{incarnation: formerIncarnation})
		return
	}

	q := request{
		from: c.config.Server, mirror: f.group, source: f.source, group: origin, incarnation: copied.Incarnation,
		after: max(copied.Through, f.scanned), filters: config.Filters(),
		behind: f.lag > 0 || f.err != nil, copiedAt: f.copiedAt(mirror),
	}
	q.lineage, q.held = f.followed(mirror)
	if mirror.Version().Has(rules.SourcesKeepHistory) && config.Consumer == nil {
		q.runFirst = mirror.SourceRun(f.source).First
	}
	if f.source != "" && q.incarnation == formerIncarnation {
		q.incarnation = 0
	}
	if f.source == "" && q.incarnation == 0 && q.copiedAt != 0 {
		q.after = mirror.State().LastSeq
	}
	if f.source != "" || mirror.Fresh() || copied.Incarnation != 0 || q.copiedAt != 0 || c.restoredUnused(f) {
		// Start at the configured position.
		q.start = config.OptStartSeq
		if config.OptStartTime != nil {
			q.startTime = int64(*config.OptStartTime)
		}
	} else {
		q.start = mirror.State().LastSeq + 1
	}

	repeated := token != 0 && config.External == nil && leader == askedOf && origin == askedFor
	if !repeated {
		c.lastToken++
		token, f.askedAt = c.lastToken, c.step.Mono
	}
	if f.lag == 0 {
		f.repeats = 0
	} else if repeated {
		f.repeats = min(f.repeats+1, patienceDoublings) // each repetition may put the same messages on the route again
	}
	q.token, f.token, f.to = token, token, leader
	c.requests[f.token] = f
	c.setAlarm(f, requestNanos<<f.repeats)
	if f.lag > 0 || f.throughput.busy {
		f.round.besideBefore = c.lastBeside(f)
	}

	if config.External != nil {
		c.requestExternal(f, &q)
		return
	}
	if leader == c.config.Server {
		c.take(&q)
		return
	}
	if mirror.Version().Has(rules.FollowNamesSize) {
		q.bytes = f.responseBytes
	}
	needsWindow := (f.lag > 0 || f.throughput.busy) && c.usableReplica(f, q.after) == nil
	if needsWindow && mirror.Version().Has(rules.CopiesInRounds) {
		q.window = c.openWindow(f)
		q.behind = true // a request that waited for a publish would keep the window from other followers
	}
	c.env.Send(leader, q.frame())
}

// hasStorage reports whether the follower can store messages now. If not, its info says so.
func (c *Copier) hasStorage(f *follower) bool {
	stores := c.env.CanStore(f.group)
	if !stores {
		f.err = jsapi.CodeInsufficientResources.Err()
	}
	return stores
}

// setAlarm moves the alarm of a follower. A timer that fires earlier is left to do so, and then set anew.
func (c *Copier) setAlarm(f *follower, nanos int64) {
	f.alarm = c.step.Mono + nanos
	if f.armed == 0 || f.armed > f.alarm {
		f.armed = f.alarm
		c.timers.Push(timer{f.armed, f.group, f.source})
	}
}

// retry sends the request again after a delay.
func (c *Copier) retry(f *follower) {
	c.closeRequest(f)
	c.finishRound(f)
	delay := min(retryNanos<<min(f.failures, failuresMax), retryMaxNanos)
	f.failures++
	c.setAlarm(f, delay)
}

// tick sends a request again whose delay is over, or which had no response for too long.
func (c *Copier) tick(t timer) {
	at := slices.IndexFunc(c.followers[t.group], func(f *follower) bool { return f.source == t.source })
	if at < 0 || c.followers[t.group][at].armed != t.at {
		return
	}
	f := c.followers[t.group][at]
	f.armed = 0
	if now := c.step.Mono; f.alarm == 0 || f.alarm > now {
		if f.alarm != 0 {
			c.setAlarm(f, f.alarm-now)
		}
		return
	}
	f.alarm, f.stopped = 0, false
	if f.round.through != 0 {
		c.closeRequest(f) // the position has moved, so the request cannot be repeated
	}
	if f.proposed == 0 && !f.ended {
		c.ask(f)
	}
}

// receive handles a response. Responses to superseded requests are ignored.
func (c *Copier) receive(from ident.Server, r *response) {
	f := c.requests[r.token]
	if f == nil || f.to != from {
		return
	}
	// A repeated request can be answered twice, and a purge can make a mirror start over between two responses.
	startedOver := (r.more || r.follows != 0) && r.incarnation != f.copied(c.env.Stream(f.group)).Incarnation
	if r.follows != f.round.through || startedOver {
		c.retry(f)
		return
	}

	defer c.finishRound(f)
	c.noteResponse(f, from == c.config.Server)
	waited := time.Duration(c.step.Mono - f.askedAt)
	if c.continueAtReplica(f, r) || r.more {
		f.round.through = r.through
		f.askedAt = c.step.Mono
		c.setAlarm(f, requestNanos<<f.repeats)
	} else {
		f.round.through = 0
		c.closeRequest(f)
		f.alarm = 0
	}

	if f.releases() && !r.unknown {
		c.released(f)
		return
	}
	if r.unknown || !c.hasStorage(f) {
		c.retry(f)
		return
	}
	f.heard = max(c.step.Mono, 1)
	if r.failed != "" {
		f.err = f.failure(r.failed)
		f.failures = failuresMax
		c.retry(f)
		return
	}
	if f.lag > 0 && r.lag > 0 && r.follows == 0 && from != c.config.Server { // the response is full, and has not waited for a publish
		f.responseBytes = responseSize.Next(f.responseBytes, waited, true)
	}
	f.lag, f.failures = r.lag, 0
	if r.incarnation != f.copied(c.env.Stream(f.group)).Incarnation {
		c.begin(f, r)
		return
	}
	if r.lineage != "" {
		c.recordLineage(f, r)
		return
	}
	c.proposeMessages(f, r)
}

// stopAtRecreation stops a mirror that holds messages of an earlier origin of the same name, and reports whether it did. The messages of
// two streams must not mix.
func (c *Copier) stopAtRecreation(f *follower) bool {
	if f.source != "" || c.env.Stream(f.group).State().Msgs == 0 {
		return false
	}
	f.err = f.failure("stream '" + f.config.Name + "' was recreated since the mirror copied from it; purge the mirror to follow the new stream")
	f.recreation = f.err
	f.stopped = true
	f.diverged = true
	return true
}

// begin records that the follower copies another incarnation of its origin from now on.
func (c *Copier) begin(f *follower, r *response) {
	into := c.env.Stream(f.group)
	before := f.copied(into).Incarnation
	if f.source == "" && before != 0 && r.shared > 0 && !f.diverged && into.State().Msgs == 0 {
		// Only now does an empty mirror name the time of its last message, by which a restored origin recognizes it.
		f.diverged = true
		c.request(f)
		return
	}
	continues := r.continues && r.through >= into.State().LastSeq // this only matters to a mirror
	if before != 0 && !continues && c.stopAtRecreation(f) {
		return
	}
	_, compared := r.lineage.Common(f.followed(into))
	endsEarlier := r.through < into.State().LastSeq && (f.copiedAt(into) != 0 || c.restoredUnused(f))
	if before == 0 && f.source == "" && (endsEarlier || compared && !continues) {
		// The origin does not go on where the restored mirror ends.
		r.incarnation = formerIncarnation
	}
	f.scanned = 0
	f.diverged = false
	f.starting = r.lag > 0
	f.gapThrough = 0
	f.replica = replicaProgress{}
	f.taken = nil
	if !into.Version().Has(rules.SourcesKeepHistory) {
		r.shared = 0
	}
	r.shared = into.BoundShared(f.source, r.lineage, r.shared) // beyond that, a wrong clock could make new messages look copied
	if r.incarnation == formerIncarnation {
		r.lineage = into.FollowedLineage(f.source) // a backup has to say whose messages the stream holds
	}
	// After a disaster, a mirror is often created again instead of restored.
	if restored := before == 0 || before == formerIncarnation; restored || r.incarnation == formerIncarnation {
		r.shared = max(r.shared, into.SharedWithMirror(f.source, r.lineage))
	} else {
		r.shared = into.BoundByFollowed(f.source, r.lineage, r.shared)
	}

	c.propose(f, new(f.followCommand(r, before, continues)), c.applied(f))
	if r.lineage != "" && into.Version().Has(rules.OriginsRecorded) {
		c.recordLineage(f, r)
	}
}

// proposeMessages proposes the messages of a response. Each names the sequence of the one before, so that it is refused when
// that was not applied.
func (c *Copier) proposeMessages(f *follower, r *response) {
	if f.taken == nil {
		f.taken = c.env.Stream(f.group).SourceTaken(f.source, c.hasFeed(f) || f.config.Consumer != nil)
	}
	through := f.copied(c.env.Stream(f.group)).Through
	if f.proposed > 0 {
		through = f.proposedThrough
	}
	var batch command.Reader
	if len(r.batch) > 0 {
		var err error
		batch, err = command.Read(r.batch)
		if err != nil {
			c.retry(f)
			return
		}
	}
	f.scanned = max(f.scanned, r.through)
	done := c.applied(f)
	passOver := func(seq uint64) {
		origin := command.Origin{Source: []byte(f.source), Incarnation: r.incarnation, After: through, Seq: seq}
		through = seq
		c.propose(f, &command.Command{Kind: f.copyKind(), Origin: origin}, done)
	}
	if f.source != "" && r.withheld > through {
		passOver(r.withheld) // or its history would claim these messages
	}
	messages := 0
	for m := (command.Command{}); batch.Next(&m); messages++ {
		if m.Kind != command.Copy || m.Origin.Seq <= through || m.Origin.Seq > r.through || m.Origin.Incarnation != r.incarnation {
			continue // a purge has moved the mirror beyond it, or it is not what was asked for
		}
		c.skipped(f, through, m.Origin.Seq-1, r.removed)
		f.starting = false
		// The origin has checked expectations, and that batches are whole. They mean nothing in the mirror.
		m.Header = header.DeletePrefix(header.DeletePrefix(m.Header, "Nats-Expected-"), "Nats-Batch-")
		m.Origin.After, through = through, m.Origin.Seq
		switch {
		case f.taken.Has(m.Origin.Seq, m.Origin.Time, m.Subject):
			m = command.Command{Kind: command.CopySource, Origin: m.Origin} // only the position moves
			f.scratch = append(f.scratch[:0], f.source...)
			m.Origin.Source = f.scratch
		case f.source != "":
			f.convertSourced(&m)
		}
		c.propose(f, &m, done)
	}
	f.round.add(messages, weight(r.batch, messages), c.lastBeside(f))
	if batch.Err() != nil {
		// The rest of the batch has to be requested again, before any later response.
		f.scanned = 0
		c.closeRequest(f)
	} else {
		c.skipped(f, through, r.through, r.removed)
	}
	switch {
	case f.proposed > 0:
	case batch.Err() != nil:
		c.retry(f)
	case f.scanned-through > uint64(c.env.Stream(f.group).Scale().Of(skipMax)):
		// Nothing matches the filter for long: record the position, so that the next leader need not scan all that again.
		passOver(f.scanned)
	default:
		f.err = nil
		c.request(f)
	}
}

func (c *Copier) propose(f *follower, m *command.Command, done func(*effect.Effect)) {
	f.proposed++
	f.proposedThrough = m.Origin.Seq
	c.env.Propose(f.group, m, done)
}

// applied returns the callback for the commands being proposed. It sends the next request after the last result.
func (c *Copier) applied(f *follower) func(*effect.Effect) {
	f.refused = nil
	return func(result *effect.Effect) {
		assert.True(f.proposed > 0, "a command that is applied was proposed", uint64(f.group))
		f.proposed--
		switch {
		case result == nil:
			f.refused = jsapi.CodeClusterNotAvail.Err()
		case result.Err != nil && f.refused == nil:
			f.refused = result.Err
		}
		if f.refused != nil {
			c.closeRequest(f) // further responses would leave out what was refused
		}
		if f.proposed > 0 {
			return
		}
		c.finishRound(f)
		if f.ended {
			c.settled(f)
			return
		}
		if f.refused != nil {
			f.taken = nil // it has seen messages that will come again
			// The user may delete messages to get the copy going again.
			f.replica = replicaProgress{}
		}
		switch refused := f.refused; {
		case refused == nil:
			f.err = nil
			c.request(f)
		case jsapi.CodeClusterNotAvail.Is(refused), jsapi.CodeStreamSequenceNotMatch.Is(refused):
			f.scanned = 0
			c.retry(f)
		case jsapi.CodeInsufficientResources.Is(refused):
			// The deduplication window is full. Only expiry frees it.
			f.err, f.scanned, f.failures = refused, 0, failuresMax
			c.retry(f)
		default:
			// The mirror's own configuration does not allow the next message. Leaving it out would be a gap.
			f.err, f.stopped, f.scanned = refused, true, 0
			c.setAlarm(f, requestNanos) // nothing reports it if the origin deletes the message
		}
	}
}

// Info returns the progress of a mirror, or nil if the stream is not one.
func (c *Copier) Info(group ident.Group) *jsapi.StreamSourceInfo {
	mirror := c.env.Stream(group)
	if mirror == nil || mirror.Config().Mirror == nil {
		return nil
	}
	return c.describe(c.bySource(group)[""], mirror.Config().Mirror)
}

// Sources returns the progress of each source of a stream, or nil if it has none.
func (c *Copier) Sources(group ident.Group) (list []*jsapi.StreamSourceInfo) {
	if c.env.Stream(group) == nil {
		return nil
	}
	followers := c.bySource(group)
	for _, source := range c.env.Stream(group).Config().Sources {
		list = append(list, c.describe(followers[source.IndexName()], source))
	}
	return list
}

// bySource indexes the followers of a stream.
func (c *Copier) bySource(group ident.Group) map[string]*follower {
	followers := make(map[string]*follower, len(c.followers[group]))
	for _, f := range c.followers[group] {
		followers[f.source] = f
	}
	return followers
}

// describe returns the progress of a mirror or source. f is nil if it is not copied here.
func (c *Copier) describe(f *follower, config *jsapi.StreamSource) *jsapi.StreamSourceInfo {
	info := &jsapi.StreamSourceInfo{
		Name: config.Name, FilterSubject: config.FilterSubject, SubjectTransforms: config.SubjectTransforms, External: config.External,
		Active: -1,
	}
	if f == nil {
		return info
	}
	if f.source != "" {
		info.Seq = f.copied(c.env.Stream(f.group)).Through
	}
	info.Lag, info.Error = f.lag, cmp.Or(f.err, c.stall(f))
	heard := f.heard
	switch {
	case heard == 0:
		return info
	case f.external != nil:
		// Every delivery and heartbeat counts, but not the open request.
	case f.token != 0 && f.to == c.config.Server:
		heard = c.step.Mono
	case f.token != 0:
		heard = max(heard, c.env.Heard(f.to)) // a pending long poll counts as active
	}
	info.Active = time.Duration(max(c.step.Mono-heard, 1)) // 0 would mean never
	return info
}

package mirror

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

const (
	// sourcingAPILevel is the first JetStream API level with ADR-60.
	sourcingAPILevel = "4"
	// identityBytes is the length of a stream identity. These bytes are the incarnation of an external origin.
	identityBytes = 8
)

// anonymousIncarnation returns the incarnation of an external origin that does not report its identity. Its recreation goes unnoticed.
func anonymousIncarnation(s *jsapi.StreamSource) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s.External.APIPrefix + " " + s.Name)) // never fails
	return h.Sum64() | 1<<62
}

// consumerAPI returns the subject of a consumer request to an external origin.
func consumerAPI(s *jsapi.StreamSource, verb string, more ...string) []byte {
	return []byte(s.ConsumerAPI(verb, more...))
}

// attempt is a request to create or reset the consumer.
type attempt struct {
	consumer, deliver string
	// incarnation is the one that the copy continues, or 0. identity is its text, if it has one.
	incarnation uint64
	identity    string
}

// connect asks the origin for the messages after the follower's position.
func (c *Copier) connect(a *external, q *request) {
	f := a.f
	a.disconnect()
	c.drop(a, a.through)
	var try attempt
	a.base = 0
	if !a.recreated {
		a.base, try.incarnation = q.after, q.incarnation
	}
	a.archivedThrough = 0
	a.connectedFor = *q
	a.connectedFor.position = a.base
	if q.resumes() && q.copiedAt != 0 && !a.startsBySequence {
		// The origin may have used the sequences again, so the consumer starts by time.
		a.archivedThrough = q.after
		a.base = 0
	}
	a.through, a.last, a.flow, a.heard = a.base, position{}, flowRequest{}, c.step.Mono
	a.burst, a.overlap = burst{}, overlap{reused: a.overlap.reused, attempts: a.overlap.attempts}
	copier := c.copierOf(f.group)
	if copier == nil {
		c.reconnect(a)
		return
	}
	var m bridge.Message
	if own := f.config.Consumer; own != nil {
		try.consumer, try.deliver, m.Subject = own.Name, own.DeliverSubject, consumerAPI(f.config, "RESET", own.Name)
	} else {
		config := a.consumerConfig(copier, q, c.token())
		try.consumer, try.deliver, m = config.Name, config.DeliverSubject, createRequest(f.config, config)
	}
	if try.incarnation != 0 && try.incarnation != anonymousIncarnation(f.config) {
		try.identity = string(binary.BigEndian.AppendUint64(nil, try.incarnation))
	}
	if try.identity == "" {
		a.released = 0
	}
	if q.resumes() && q.held > 0 && !a.recreated && !a.resumesByTime {
		try.identity = q.lineage.Identity()
	}
	if try.identity != "" || f.config.Consumer != nil { // a reset reports the identity only if the request has the header
		m.Header = header.Set(m.Header, header.StreamIdentity, try.identity)
	}
	m.Header = header.Set(m.Header, header.StreamShared, "?")
	if a.archivedThrough != 0 {
		m.Header = header.Set(m.Header, header.ResumeAfter, strconv.FormatUint(a.archivedThrough, 10))
	}
	a.probe.subject = m.Subject
	m.Reply = []byte(c.newInbox())
	a.unsubscribe = c.env.Listen(f.group, string(m.Reply), func(m *bridge.Message) { c.connected(a, &try, m) })
	if !c.env.Publish(f.group, &m) {
		c.failWithoutResponders(a)
	}
}

// copierOf describes a stream by its applied configuration, which its followers use. It returns nil if the catalog lacks the stream.
func (c *Copier) copierOf(group ident.Group) *jsapi.Copier {
	entry := c.env.Entry(group)
	if entry == nil {
		return nil
	}
	return &jsapi.Copier{Account: entry.Account, Domain: c.config.Domain, Config: c.env.Stream(group).Config()}
}

// consumerConfig returns an ephemeral consumer with a stable name. The origin makes it durable if its retention needs that, and otherwise
// makes the name unique.
func (a *external) consumerConfig(copier *jsapi.Copier, q *request, token string) *jsapi.ConsumerConfig {
	config := copier.ConsumerConfig(a.f.config)
	config.Durable, config.AckPolicy, config.MaxDeliver, config.Direct = "", jsapi.AckNone, 1, true
	config.IdleHeartbeat, config.InactiveThreshold = time.Duration(heartbeatNanos), a.inactiveThreshold()
	config.FlowControl = !a.withoutFlow
	config.DeliverSubject = jsapi.ExternalDeliverPrefix(a.f.config.External.DeliverPrefix, a.f.isMirror()) + token
	if a.legacy {
		config.Name, config.Sourcing = config.Name+"_"+token, false
	}
	switch {
	case a.archivedThrough != 0, a.succession == checkingFromLast:
		config.DeliverPolicy, config.OptStartTime = jsapi.DeliverByStartTime, new(jsapi.Time(q.copiedAt))
	case a.base > 0 && q.runFirst != 0 && a.consumer != "" && a.consumer != config.Name:
		// The consumer replaces one that has not got all acknowledgements.
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, min(max(q.runFirst, a.released+1), a.base)
	case a.base >= max(q.start, 1) && q.incarnation != 0 && q.copiedAt != 0:
		// The last message that was copied comes again, and shows whether its sequence is still the same message.
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, a.base
	case a.base > 0:
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, a.base+1
	case q.start > 0:
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, q.start
	case q.startTime != 0:
		config.DeliverPolicy, config.OptStartTime = jsapi.DeliverByStartTime, new(jsapi.Time(q.startTime))
	}
	return config
}

// inactiveThreshold returns how long an ephemeral consumer is to wait for its subscriber, who comes after the response has crossed the link.
func (a *external) inactiveThreshold() time.Duration {
	return time.Duration(max(silenceNanos, 4*a.responseNanos))
}

// createRequest returns the request for a consumer.
func createRequest(origin *jsapi.StreamSource, config *jsapi.ConsumerConfig) bridge.Message {
	m := bridge.Message{Subject: []byte(origin.CreateSubject(config)), Payload: jsapi.AppendJSON(nil, map[string]any{"stream_name": origin.Name, "config": config})}
	if config.Sourcing {
		m.Header = header.Set(nil, header.RequiredAPILevel, sourcingAPILevel)
	}
	return m
}

// consumerResponse is the response to a create or reset request.
type consumerResponse struct {
	Error     *jsapi.Error `json:"error"`
	Name      string       `json:"name"`
	Pending   uint64       `json:"num_pending"`
	PushBound bool         `json:"push_bound"`
	Delivered struct {
		Stream uint64 `json:"stream_seq"`
	} `json:"delivered"`
	AckFloor struct {
		Stream uint64 `json:"stream_seq"`
	} `json:"ack_floor"`
	Config struct {
		AckPolicy      string `json:"ack_policy"`
		DeliverSubject string `json:"deliver_subject"`
		MaxAckPending  int    `json:"max_ack_pending"`
		Sourcing       bool   `json:"sourcing"`
	} `json:"config"`
}

// connected handles the response to an attempt. It subscribes only now, so that it receives nothing from before a reset.
func (c *Copier) connected(a *external, try *attempt, m *bridge.Message) {
	var r consumerResponse
	f, malformed := a.f, json.Unmarshal(m.Payload, &r)
	identity, acked := parseIdentity(m.Header), r.Config.AckPolicy == "flow_control"
	lineage := stream.ParseLineage(string(header.Get(m.Header, header.StreamLineage)))
	expired := !acked && time.Duration(c.step.Mono-a.heard) >= a.inactiveThreshold()
	a.responseNanos = c.step.Mono - a.heard

	switch status, _ := header.Status(m.Header); {
	case len(status) > 0:
		c.failWithoutResponders(a)
	case malformed != nil:
		c.failExternal(a, "malformed response from "+f.config.External.APIPrefix)
	case try.identity != "" && (jsapi.CodeConsumerStreamIdentityMismatch.Is(r.Error) || identity != "" && identity != try.identity):
		c.lineageChanged(a, lineage, parseShared(m.Header))
	case !a.legacy && (jsapi.CodeRequiredApiLevel.Is(r.Error) || jsapi.CodeInvalidJSON.Is(r.Error)):
		a.legacy = true
		c.reconnect(a)
	case r.Error != nil:
		c.failExternal(a, r.Error.Description)
	case a.archivedThrough != 0 && r.Delivered.Stream > a.archivedThrough:
		// No message that the copy has is newer, and starting by time would skip some that it lacks.
		a.startsBySequence = true
		c.reconnect(a)
	case f.config.Consumer != nil && !acked:
		c.failExternal(a, reasonAckPolicy)
	case expired:
		c.reconnect(a)
	default:
		a.disconnect()
		a.name = cmp.Or(r.Name, try.consumer)
		a.incarnation = cmp.Or(try.incarnation, anonymousIncarnation(f.config))
		if try.incarnation == 0 && identity != "" {
			a.incarnation = binary.BigEndian.Uint64([]byte(identity))
		}
		if a.consumer != "" && a.consumer != try.consumer {
			c.deleteConsumer(f, a.consumer) // its successor exists, so the origin keeps the messages
		}
		a.consumer, a.ackFloor, a.ackPendingMax = "", 0, 0
		if acked {
			a.ackFloor, a.ackPendingMax = r.AckFloor.Stream, uint64(max(r.Config.MaxAckPending, 0))
			a.consumer, a.userOwned = try.consumer, f.config.Consumer != nil
		}
		retention := string(header.Get(m.Header, header.StreamRetention))
		a.mayBeQueue = acked && (retention == "" || retention == jsapi.WorkQueueRetention.String())
		a.legacy = f.config.Consumer == nil && !r.Config.Sourcing // the oldest servers ignore unknown fields
		a.requested = ""
		if r.Config.Sourcing && f.config.Consumer == nil {
			a.requested = try.consumer
		}
		a.seen = r.AckFloor.Stream
		a.ready, a.heard, a.lag = true, c.step.Mono, r.Pending
		f.identity, f.err, f.heard = identity, nil, max(a.heard, 1)
		a.shared = parseShared(m.Header)
		a.lineage, a.deliver = lineage, try.deliver
		c.subscribe(a, try.deliver)
	}
}

// subscribe begins to take the deliveries of a consumer that the origin has confirmed.
func (c *Copier) subscribe(a *external, deliver string) {
	if c.mustRewind(a.f, a.f.origin) {
		a.succession = notChecking
		c.reconnect(a)
		return
	}

	a.unsubscribe = c.env.Listen(a.f.group, deliver, func(m *bridge.Message) { c.delivered(a, m) })
	if a.succession != notChecking {
		c.beginSuccessionCheck(a)
		return
	}
	c.serveBuffered(a)
}

// parseIdentity returns the stream identity in a header, or "" if it is missing or malformed.
func parseIdentity(hdr []byte) string {
	identity := header.Get(hdr, header.StreamIdentity)
	if !isIdentity(identity) {
		return ""
	}
	return string(identity)
}

func isIdentity(text []byte) bool {
	return len(text) == identityBytes && !slices.ContainsFunc(text, func(b byte) bool { return b <= ' ' || b > '~' })
}

// originRecreated starts over with a new stream of the same name, unless a mirror still holds messages of the old one.
func (c *Copier) originRecreated(a *external) {
	if a.f.role.stopAtRecreation(c.env.Stream(a.f.group)) {
		c.closeRequest(a.f)
		a.f.clearAlarm()
		a.waiting = nil
		a.disconnect()
		return
	}
	a.recreated, a.incarnation = true, 0
	c.reconnect(a)
}

// failWithoutResponders is failExternal for a request that nothing has taken. Permissions that forbid its subject look the same.
func (c *Copier) failWithoutResponders(a *external) {
	c.failExternal(a, "no responders on "+string(a.probe.subject))
}

// failExternal reports an error to the follower, which retries later.
func (c *Copier) failExternal(a *external, reason string) {
	a.disconnect()
	a.probe.undelivered = false
	a.legacy, a.withoutFlow = false, false // the origin may come back upgraded, or with other exports
	if q := a.waiting; q != nil {
		a.waiting = nil
		c.respond(q, &response{failed: reason})
	}
}

// Deleted removes the durable consumers that a stream has at external origins. Call it before Lost. Like nats-server it tries once; an
// origin that is unreachable keeps the consumer.
func (c *Copier) Deleted(group ident.Group) {
	for _, t := range c.tasks[group] {
		switch t := t.(type) {
		case *follower:
			c.deleteConsumer(t, t.external.durableName())
		case *departure:
			for _, name := range t.undeleted {
				c.env.Publish(group, &bridge.Message{Subject: consumerAPI(t.origin, "DELETE", name)})
			}
		}
	}
}

// releaseConsumer gives up a follower's durable consumer if the updated configuration does not use it. The consumer's name depends on the
// other sources, so this can also happen to a follower that stays. departure.go repeats the deletion.
func (c *Copier) releaseConsumer(f *follower) {
	a := f.external
	name := a.durableName()
	if name == "" {
		return
	}
	copier := c.copierOf(f.group)
	usesIt := func(s *jsapi.StreamSource) bool {
		return s.Name == f.config.Name && s.External != nil && s.External.APIPrefix == f.config.External.APIPrefix && copier.Consumer(s).Name == name
	}
	switch {
	case copier == nil || slices.ContainsFunc(copier.Config.Copied(), usesIt):
	case f.hasEnded():
		c.deleteConsumer(f, name)
	default:
		c.reconnect(a)
	}
}

// durableName returns the name of the durable consumer that the origin may have for the follower, or "". The origin also makes one by
// itself, when its retention changes. a may be nil.
func (a *external) durableName() string {
	if a == nil {
		return ""
	}
	return cmp.Or(a.consumer, a.requested)
}

// deleteConsumer deletes a consumer at an external origin, unless the user has created it.
func (c *Copier) deleteConsumer(f *follower, name string) {
	if name != "" && !f.external.userOwned {
		c.env.Publish(f.group, &bridge.Message{Subject: consumerAPI(f.config, "DELETE", name)})
	}
}

// token returns a unique subject token.
func (c *Copier) token() string { return jsapi.EventID(c.step.Random.Uint64(), c.step.Random.Uint64()) }

// newInbox returns a unique subject for the responses of an external origin.
func (c *Copier) newInbox() string { return jsapi.ExternalReplyPrefix + c.token() }

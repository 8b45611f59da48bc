package exports

import (
	"bytes"
	"cmp"
	"container/list"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rights"
	"weir/node/broker/msgtrace"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/spec/assert"
)

// ReplyPrefix begins the reply subjects that a service sees in place of those of clients in other accounts.
const ReplyPrefix = subs.ReturnPrefix

const (
	// ResponsesMax bounds the open responses of one import. Beyond it the oldest request loses its response.
	ResponsesMax = 16384
	// DefaultThresholdNanos is the response threshold of an export that sets none.
	DefaultThresholdNanos = int64(120e9)
	// expiryIntervalNanos is the shortest time between two searches for expired responses.
	expiryIntervalNanos = int64(100e6)
)

var ackPrefix = []byte("$JS.ACK.")

// response is the return path of one request.
type response struct {
	service *service
	kind    Responses
	// Messages to subject in the account from are forwarded to reply in the account to.
	from, to *subs.Table
	subject  string
	reply    []byte
	usedAt   int64 // monotonic
	// asked is the subject, in the importing account, of the request that began the exchange.
	asked []byte
	// withdrawn says that no import permits that request any more; see EndWithdrawn.
	withdrawn bool
	// pulls says that the request is known to be a pull request.
	pulls bool
	// mutedSub is the subscription that tells other servers that the path passes nothing, or nil.
	mutedSub *subs.Sub
	// pullsByAck says that the request is +NXT, if it leads to an ack subject.
	pullsByAck bool
	// ofMQTT says that the requester is an MQTT client.
	ofMQTT bool
	// measured is the latency measurement until the first response; nil if the request is not sampled.
	measured *measurement
	element  *list.Element // of service.open
}

// token returns n random bytes, at most 32, in hexadecimal. Hashing hides the state of the generator.
func (s *Services) token(n int) string {
	var seed [16]byte
	binary.LittleEndian.PutUint64(seed[:], s.random.Uint64())
	binary.LittleEndian.PutUint64(seed[8:], s.random.Uint64())
	sum := sha256.Sum256(seed[:])
	return hex.EncodeToString(sum[:n])
}

// listen subscribes to this server's reply subjects in an account. Responses may come from clients of other servers.
func (s *Services) listen(t *subs.Table) {
	if !s.listening[t] {
		s.listening[t] = true
		in := &inbox{owner: s, routes: t}
		t.Subscribe(&subs.Sub{Receiver: in, Pattern: s.prefix + ">", NoImports: true, Through: in})
	}
}

// expect opens a return path from one account to a reply subject in the other.
func (v *service) expect(from, to *subs.Table, reply, asked []byte) *response {
	s := v.owner
	now := s.step.Mono
	v.expire(now)
	if v.open.Len() >= ResponsesMax {
		if fastBatchTail(v.oldest().reply) == "" { // most messages of a fast batch get no response
			s.step.Reached(limits.ServiceResponses, v.Account, v.Export.Subject)
		}
		v.forget(v.oldest())
	}
	r := &response{service: v, kind: v.Export.Responses, from: from, to: to, usedAt: now}
	both := slices.Concat(reply, asked) // one allocation
	r.reply, r.asked = slices.Clip(both[:len(reply)]), both[len(reply):]
	tail := fastBatchTail(reply)
	if tail != "" {
		r.kind = Streamed // one message can get several answers, such as a gap and the end of the batch
	}
	r.subject = s.prefix + s.token(12) + tail
	assert.True(s.pending[r.subject] == nil, "reply subjects of services are unique")
	r.element = v.open.PushBack(r)
	s.pending[r.subject] = r
	v.scheduleExpiry(now)
	return r
}

// fastBatchTail returns the end of a reply subject that gives a message its place in a fast batch, or "". The stream must see it, or it
// would store the batch's markers as messages.
func fastBatchTail(reply []byte) string {
	if !bytes.HasSuffix(reply, []byte(jsapi.FastBatchSuffix)) {
		return ""
	}

	const tokens = 6
	start := len(reply)
	for range tokens {
		if start = bytes.LastIndexByte(reply[:start], '.'); start < 0 {
			return jsapi.FastBatchSuffix // as malformed as the original
		}
	}
	return string(reply[start:])
}

func (v *service) oldest() *response { return v.open.Front().Value.(*response) }

// thresholdNanos returns the response threshold. The upper bound keeps deadlines from overflowing.
func (v *service) thresholdNanos() int64 {
	return min(cmp.Or(v.Export.ThresholdNanos, DefaultThresholdNanos), 1<<60)
}

// expire closes the responses that have been idle for the threshold.
func (v *service) expire(now int64) {
	for v.open.Len() > 0 && now-v.oldest().usedAt >= v.thresholdNanos() {
		r := v.oldest()
		v.forget(r)
		v.reportFailure(r.measured, 504, "Service Timeout")
	}
}

// renew restarts the response threshold of an open response.
func (v *service) renew(r *response) {
	r.usedAt = v.owner.step.Mono
	v.open.MoveToBack(r.element)
}

func (v *service) forget(r *response) {
	if v.owner.pending[r.subject] == r {
		v.open.Remove(r.element)
		delete(v.owner.pending, r.subject)
		r.announceMuted(false)
	}
}

// scheduleExpiry makes Tick visit the import when its oldest response expires.
func (v *service) scheduleExpiry(now int64) {
	if v.expiring || v.open.Len() == 0 {
		return
	}
	s := v.owner
	v.expiring, s.expiring = true, append(s.expiring, v)
	if at := max(v.oldest().usedAt+v.thresholdNanos(), now+expiryIntervalNanos); s.expireAt == 0 || at < s.expireAt {
		s.expireAt = at
	}
}

// Deadline returns the monotonic time at which Tick has work, or 0.
func (s *Services) Deadline() int64 { return s.expireAt }

// Tick closes the responses whose threshold has passed at the monotonic time now, and reports the timeouts of sampled requests.
func (s *Services) Tick(now int64) {
	if s.expireAt == 0 || now < s.expireAt {
		return
	}
	due := s.expiring
	s.expiring, s.expireAt = nil, 0
	for _, v := range due {
		v.expire(now)
		v.expiring = false
		v.scheduleExpiry(now)
	}
}

// inbox receives the responses that are published in one account.
type inbox struct {
	owner  *Services
	routes *subs.Table
}

// lookup returns the open response of a reply subject, or nil. Only the account that got the request may respond, even if another
// one has learned the subject.
func (in *inbox) lookup(subject []byte) *response {
	if r := in.owner.pending[string(subject)]; r != nil && r.from == in.routes {
		return r
	}
	return nil
}

// Owns implements subs.ReturnPaths. A path that is open in another account may be reached through a leaf node that joins both accounts.
func (in *inbox) Owns(to []byte) bool {
	r := in.owner.pending[string(to)]
	return r == nil || r.from == in.routes
}

// LeadsTo implements subs.ReturnPaths.
func (in *inbox) LeadsTo(path []byte) (*subs.Table, []byte) {
	if r := in.lookup(path); r != nil && !r.muted() {
		return r.to, r.reply
	}
	return nil, nil
}

// Reaches implements subs.Forwarder.
func (in *inbox) Reaches(to []byte) bool {
	r := in.lookup(to)
	return r != nil && !r.muted() && r.to.HasInterest(r.reply)
}

// admitResponseTopic returns the header of a response without a response topic that the responder's account may not name. Nothing is logged,
// because services copy the header of a request into their response.
func (r *response) admitResponseTopic(hdr []byte, ofConsumer bool) []byte {
	if len(hdr) == 0 || r.to.MayBeNamedBy(r.from, header.Get(hdr, header.MQTTResponse)) {
		return hdr
	}
	// A reader gets what the stream has stored. An MQTT client would respond to it, and any responder can write the field of a direct get.
	if isStored := ofConsumer || header.Has(hdr, header.Stream); isStored && !r.ofMQTT {
		return hdr
	}
	return rights.Response.WithoutAnswer(hdr, header.MQTTResponse)
}

// Deliver implements subs.Receiver. It forwards a response to the requester.
func (in *inbox) Deliver(_ *subs.Sub, m *subs.Message) bool {
	r, now := in.lookup(m.To), in.owner.step.Mono
	if r == nil {
		return false
	}
	v := r.service
	if v.expire(now); in.lookup(m.To) == nil {
		return false
	}
	ofConsumer := bytes.HasPrefix(m.Reply, ackPrefix)
	r.pulls = r.pulls || ofConsumer // an import beyond a leaf connection can hide that from notePull
	if r.muted() {
		r.announceMuted(true)
		in.owner.mutedResponses++
		v.renew(r) // the leader still serves the request, and the import may return
		return false
	}

	back := crossed(m)
	if m.Trace != nil {
		back.Trace, back.Header = nil, msgtrace.Disable(m.Header) // the requester's account has not allowed tracing
	}
	if bytes.Equal(m.Subject, m.To) {
		back.Subject = r.reply // a consumer's delivery keeps the subject of the stored message
	}
	back.Header = r.admitResponseTopic(back.Header, ofConsumer)
	if !ofConsumer { // a stream that captures a delivery treats it as rights.Republish says
		back.Header = r.to.AdmitResponseHeader(r.from, m, r.reply, back.Header)
	}
	var next *response
	switch {
	case len(m.Reply) == 0 || ofConsumer:
	case r.withdrawn:
		back.Reply = nil // or the two accounts could go on answering each other
	default:
		// The response is itself a request, and needs a return path in the other direction.
		next = v.expect(r.to, r.from, m.Reply, r.asked)
		next.ofMQTT = bytes.HasPrefix(m.Header, []byte(header.MQTTStart))
		back.Reply = []byte(next.subject)
	}
	measured := r.measured
	r.measured = nil // only the first response is measured
	mutedBefore := in.owner.mutedResponses
	delivered := r.to.Send(r.reply, &back) > 0
	// In a chain of imports, the path that leads to a muted one has to stay open too.
	undelivered := !delivered && in.owner.mutedResponses == mutedBefore
	// A reader whose permissions deny one message still waits for the others.
	denied := undelivered && ofConsumer && r.to.HasInterest(r.reply)
	if delivered {
		v.reportSuccess(measured, m.From)
	} else {
		v.reportFailure(measured, 408, "Request Timeout")
	}
	if !delivered && next != nil {
		v.forget(next)
	}
	switch {
	case denied:
	case undelivered, r.kind == Single, r.kind == Chunked && len(m.Payload) == 0:
		v.forget(r)
	case !r.withdrawn && in.owner.pending[r.subject] == r:
		v.renew(r)
	}
	return delivered
}

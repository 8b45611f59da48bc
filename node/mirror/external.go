package mirror

import (
	"encoding/json"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/jsapi/jsack"
)

// An external origin, in another account or domain, is read through the JetStream API as a client would. A push consumer delivers its
// messages, which are buffered here until the follower requests them. The follower treats it like any other origin.

// Limits for external origins.
const (
	// keptMax and keptBytesMax bound the buffer. Flow control is not available across all accounts, so on overflow the consumer is dropped
	// and recreated once the buffer has been copied.
	keptMax      = 8192
	keptBytesMax = 8 << 20
	// heartbeatNanos is the consumer's idle heartbeat interval; silenceNanos is the timeout.
	heartbeatNanos = int64(2e9)
	silenceNanos   = int64(7e9)
)

// external is the push consumer through which a follower reads an external origin.
type external struct {
	f *follower
	// waiting is the open request of the follower; nil without one.
	waiting *request
	// stops end the subscriptions; empty without a consumer.
	stops []func()
	// ready says that the consumer has been made.
	ready bool
	// The buffer covers the stream sequences (base, through]. delivered is the consumer sequence.
	base, through, delivered uint64
	kept                     []keptMessage
	keptBytes                int
	lag                      uint64
	heard                    int64
}

// Delivery is a message of another account or domain.
type Delivery struct{ Subject, Reply, Header, Payload []byte }

// keptMessage is a message of the stream, as a command.
type keptMessage struct {
	seq, lag uint64
	command  []byte
}

// externalIncarnation derives an incarnation from the name of an external origin. A recreated stream cannot be detected.
func externalIncarnation(s *jsapi.StreamSource) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s.External.APIPrefix + " " + s.Name)) // never fails
	return h.Sum64() | 1<<62
}

// ask serves a follower's request from its external consumer, recreating the consumer if it is at another position.
func (c *Copier) ask(f *follower, q *request) {
	a := f.external
	if a == nil {
		a = &external{f: f}
		f.external = a
	}
	a.waiting = q
	begun := q.incarnation == externalIncarnation(f.config)
	elsewhere := begun && (q.after < a.base || q.after > a.through)
	if begun && !elsewhere {
		a.drop(q.after)
	}
	silent := len(a.stops) > 0 && c.world.Now()-a.heard > silenceNanos
	if elsewhere || silent || len(a.stops) == 0 && len(a.kept) == 0 {
		c.consume(a, q, begun)
	}
	c.serveBuffered(a)
	if f.token == q.token {
		c.setAlarm(f, silenceNanos)
	}
}

// consume creates a consumer that starts after the follower's last message.
func (c *Copier) consume(a *external, q *request, begun bool) {
	a.stop()
	external, token := a.f.config.External, c.world.Token()
	deliver := "$JS.M." + token
	if external.DeliverPrefix != "" {
		deliver = strings.TrimSuffix(external.DeliverPrefix, ".") + "." + token
	}
	config := jsapi.ConsumerConfig{
		Name: "JS_COPY_" + token, DeliverSubject: deliver, AckPolicy: jsapi.AckNone, MaxDeliver: 1, Direct: true, Sourcing: true,
		IdleHeartbeat: time.Duration(heartbeatNanos), InactiveThreshold: time.Duration(silenceNanos), DeliverPolicy: jsapi.DeliverAll,
	}
	switch {
	case begun && q.after > 0:
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, q.after+1
	case q.start > 0:
		config.DeliverPolicy, config.OptStartSeq = jsapi.DeliverByStartSequence, q.start
	case q.startTime != 0:
		at := jsapi.Time(q.startTime)
		config.DeliverPolicy, config.OptStartTime = jsapi.DeliverByStartTime, &at
	}
	prefix := strings.TrimSuffix(external.APIPrefix, ".")
	to := prefix + ".CONSUMER.CREATE." + a.f.config.Name + "." + config.Name
	if len(q.filters) == 1 {
		config.FilterSubject = q.filters[0]
		to += "." + config.FilterSubject
	} else {
		config.FilterSubjects = q.filters
	}
	a.heard, a.base, a.through, a.delivered, a.ready = c.world.Now(), q.after, q.after, 0, false
	answer := "$JS.M." + c.world.Token()
	a.stops = append(a.stops,
		c.world.Listen(a.f.group, deliver, func(m *Delivery) { c.delivered(a, m) }),
		c.world.Listen(a.f.group, answer, func(m *Delivery) { c.created(a, m) }))
	body := jsapi.AppendJSON(nil, map[string]any{"stream_name": a.f.config.Name, "config": &config})
	if !c.world.Publish(a.f.group, to, answer, body) {
		c.failExternal(a, "nobody answers on "+prefix)
	}
}

// stop unsubscribes from the consumer, which then expires.
func (a *external) stop() {
	for _, stop := range a.stops {
		stop()
	}
	clear(a.kept)
	a.stops, a.kept, a.keptBytes = nil, a.kept[:0], 0
}

// failExternal reports an error to the follower, which retries later.
func (c *Copier) failExternal(a *external, reason string) {
	a.stop()
	if q := a.waiting; q != nil {
		a.waiting = nil
		c.respond(q, &response{failed: reason})
	}
}

// created handles the response to the consumer create request.
func (c *Copier) created(a *external, m *Delivery) {
	var answer struct {
		Error   *jsapi.Error `json:"error"`
		Pending uint64       `json:"num_pending"`
		Name    string       `json:"name"`
		Config  struct {
			AckPolicy string `json:"ack_policy"`
		} `json:"config"`
	}
	if code, _ := header.Status(m.Header); len(code) > 0 {
		c.failExternal(a, "nobody answers on "+a.f.config.External.APIPrefix)
		return
	}
	if err := json.Unmarshal(m.Payload, &answer); err != nil {
		c.failExternal(a, "the answer can not be read")
		return
	}
	if answer.Error != nil {
		c.failExternal(a, answer.Error.Description)
		return
	}
	if ack := answer.Config.AckPolicy; ack != "" && ack != "none" {
		// Without acks this consumer would stall after a few messages and linger.
		prefix := strings.TrimSuffix(a.f.config.External.APIPrefix, ".")
		if jsapi.ValidName(answer.Name) && len(answer.Name) <= jsapi.NameBytesMax { // any subscriber can have sent the answer
			c.world.Publish(a.f.group, prefix+".CONSUMER.DELETE."+a.f.config.Name+"."+answer.Name, "", nil)
		}
		c.failExternal(a, "a stream elsewhere that keeps its messages for consumers can not be copied")
		return
	}
	a.ready, a.heard, a.lag = true, c.world.Now(), answer.Pending
	c.serveBuffered(a)
}

// delivered handles a message or heartbeat from the consumer.
func (c *Copier) delivered(a *external, m *Delivery) {
	a.heard = c.world.Now()
	if code, _ := header.Status(m.Header); len(code) > 0 {
		if last := header.Get(m.Header, "Nats-Last-Consumer"); len(last) > 0 && string(last) != strconv.FormatUint(a.delivered, 10) {
			a.dropConsumer() // messages were lost on the way
		}
		return
	}
	at, ok := jsack.ParseReply(string(m.Reply))
	switch {
	case !ok || at.StreamSeq == 0 || at.ConsumerSeq <= a.delivered:
		return
	case at.ConsumerSeq != a.delivered+1:
		a.dropConsumer()
		return
	}
	a.ready, a.delivered = true, at.ConsumerSeq
	a.through, a.lag = at.StreamSeq, at.Pending
	message := command.Append(nil, &command.Command{
		Kind:    command.Copy,
		Origin:  command.Origin{Incarnation: externalIncarnation(a.f.config), Seq: at.StreamSeq, Time: at.TimeNanos},
		Subject: m.Subject, Header: m.Header, Payload: m.Payload,
	})
	a.kept = append(a.kept, keptMessage{at.StreamSeq, at.Pending, message})
	if a.keptBytes += len(message); len(a.kept) >= keptMax || a.keptBytes >= keptBytesMax {
		a.dropConsumer()
	}
	c.serveBuffered(a)
}

// dropConsumer drops the consumer but keeps the buffer. The consumer is recreated once the buffer has been copied.
func (a *external) dropConsumer() {
	for _, stop := range a.stops {
		stop()
	}
	a.stops = nil
}

// serveBuffered answers the follower's request from the buffer.
func (c *Copier) serveBuffered(a *external) {
	q := a.waiting
	if q == nil {
		return
	}
	incarnation := externalIncarnation(a.f.config)
	if q.incarnation != incarnation {
		// The first message reveals where the stream starts.
		if len(a.kept) > 0 {
			a.waiting = nil
			c.respond(q, &response{incarnation: incarnation, through: a.kept[0].seq - 1, lag: a.kept[0].lag + 1})
		}
		return
	}
	if len(a.kept) == 0 {
		if q.behind && a.ready && a.lag == 0 {
			a.waiting = nil
			c.respond(q, &response{incarnation: incarnation, through: max(q.after, a.through)})
		}
		return
	}
	out := response{incarnation: incarnation, batch: command.AppendHeader(nil, 0, 0)}
	for _, k := range a.kept[:min(len(a.kept), CountMax)] {
		if len(out.batch) > BytesMax {
			break
		}
		out.batch = append(out.batch, k.command...)
		out.through, out.lag = k.seq, k.lag
	}
	a.waiting = nil
	c.respond(q, &out)
}

// drop forgets messages that have been copied.
func (a *external) drop(through uint64) {
	n := 0
	for n < len(a.kept) && a.kept[n].seq <= through {
		a.keptBytes -= len(a.kept[n].command)
		n++
	}
	a.kept = slices.Delete(a.kept, 0, n)
	a.base = max(a.base, through)
}

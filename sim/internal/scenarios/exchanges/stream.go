package exchanges

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// stream is a stream of an exchange, with the messages that it should have.
type stream struct {
	*run
	name     string
	config   object
	replicas int
	// term is that of its leader after the last change that a client has asked for.
	term uint64

	messages []message
	last     uint64
}

// message is a stored message. header is a whole header block, or empty.
type message struct {
	seq             uint64
	subject         string
	header, payload []byte
}

// streamInfo is what STREAM.INFO says, as far as it is compared.
type streamInfo struct {
	State struct {
		response.StreamState
		Consumers   uint64            `json:"consumer_count"`
		NumSubjects int               `json:"num_subjects"`
		Subjects    map[string]uint64 `json:"subjects"`
		NumDeleted  int               `json:"num_deleted"`
		Deleted     []uint64          `json:"deleted"`
	}
}

// catalogTime is how long a change of the catalog may take. The servers apply it at different times, so the first election of a new stream, or
// the question to the leader of a changed one, may have to be repeated after a pause.
const catalogTime = 300 * time.Millisecond

// settle lets all servers learn of a new leader or a new configuration. A request that overtakes such news is repeated only after 50 ms.
func (r *run) settle() { r.Sleep(prompt / 2) }

// newStream creates a stream with some options. It draws the storage and the number of replicas, unless the options have them.
func (r *run) newStream(options object) *stream {
	name := r.newName("S")
	config := object{
		"name": name, "subjects": []string{name + ".>"}, "allow_direct": true,
		"storage":      keyed.Pick(r.rand, "file", "file", "file", "memory"),
		"num_replicas": keyed.Pick(r.rand, 1, len(r.clients), len(r.clients)),
	}
	maps.Copy(config, options)

	s := &stream{run: r, name: name, config: config, replicas: config["num_replicas"].(int)}
	r.apiWithin(catalogTime, "STREAM.CREATE."+name, config, nil)
	r.settle()
	_, s.term = r.Hub.Invariants.StreamLeader(name)
	r.streams = append(r.streams, s)
	return s
}

func (s *stream) update(options object) {
	maps.Copy(s.config, options)
	s.apiWithin(catalogTime, "STREAM.UPDATE."+s.name, s.config, nil)
	s.settle()
}

func (s *stream) info() (info streamInfo) {
	s.api("STREAM.INFO."+s.name, nil, &info)
	return info
}

// add appends a message to those that the stream should have. Its subject continues with the given tokens.
func (s *stream) add(tokens string, payloadBytes int) message {
	s.last++
	m := message{seq: s.last, subject: s.name + "." + tokens, payload: bytes.Repeat([]byte{'a' + byte(s.last%26)}, payloadBytes)}
	if s.rand.Chance(300) {
		m.header = fmt.Appendf(nil, "NATS/1.0\r\nNumber: %d\r\n\r\n", m.seq)
	}
	s.messages = append(s.messages, m)
	return m
}

// store publishes messages that were added, without waiting between them, and expects their acknowledgements.
func (s *stream) store(messages ...message) {
	acks := s.newInbox("the publisher of " + s.name)
	s.send(acks, messages)
	s.expectStored(acks, messages)
}

func (s *stream) send(acks *inbox, messages []message) {
	for _, m := range messages {
		acks.client.PublishMessage(&sites.Message{Subject: m.subject, Reply: acks.subject, Header: m.header, Payload: m.payload})
	}
}

func (s *stream) expectStored(acks *inbox, messages []message) {
	for _, m := range messages {
		ack := parsePubAck(acks.next(s.Now()+prompt, "an acknowledgement"))
		s.expectEqual(acks.purpose, ack, pubAck{Stream: s.name, Seq: m.seq})
	}
}

// publish stores small messages on one subject.
func (s *stream) publish(count int) {
	var messages []message
	for range count {
		messages = append(messages, s.add("a", s.rand.LogBetween(1, 300)))
	}
	s.store(messages...)
}

// get returns a message that the stream should have.
func (s *stream) get(seq uint64) message {
	return s.messages[slices.IndexFunc(s.messages, func(m message) bool { return m.seq == seq })]
}

// expectState compares the counts in the stream's info with its messages.
func (s *stream) expectState() {
	state := s.info().State
	s.expectEqual("the messages and the last sequence of "+s.name, []uint64{state.Messages, state.Last}, []uint64{uint64(len(s.messages)), s.last})
}

// stepDown gives a replicated stream another leader. That must be as prompt as any other request.
func (s *stream) stepDown() {
	if s.replicas == 1 {
		return
	}
	s.expectSameLeader()
	before, _ := s.Hub.Invariants.StreamLeader(s.name)
	s.api("STREAM.LEADER.STEPDOWN."+s.name, nil, nil)
	s.settle()
	s.info()

	leader, term := s.Hub.Invariants.StreamLeader(s.name)
	if leader == before || term != s.term+1 {
		s.Fail(classWrong, "node %d has stepped down from %s in term %d, and node %d leads in term %d", before, s.name, s.term, leader, term)
	}
	s.term = term
}

func (s *stream) expectSameLeader() {
	_, term := s.Hub.Invariants.StreamLeader(s.name)
	s.expectEqual("the term of "+s.name, term, s.term)
}

// atRest reports whether the stream's replicas have stopped their heartbeats.
func (s *stream) atRest() bool {
	for server := range s.clients {
		if replica := s.Hub.Invariants.Replica(server, s.name); replica != nil && s.replicas > 1 && !replica.Quiesced() {
			return false
		}
	}
	return true
}

// durable is a consumer of an exchange.
type durable struct {
	*stream
	// path is "STREAM.CONSUMER".
	path    string
	options object
	// deliveries counts its deliveries, and so is the consumer sequence of the latest one.
	deliveries uint64
}

// consumerInfo is what CONSUMER.INFO says, as far as it is compared.
type consumerInfo struct {
	Delivered   response.SeqPair `json:"delivered"`
	AckPending  int              `json:"num_ack_pending"`
	Redelivered int              `json:"num_redelivered"`
	Waiting     int              `json:"num_waiting"`
	Pending     uint64           `json:"num_pending"`
	PushBound   bool             `json:"push_bound"`
}

// newConsumer creates a consumer with some options. By default, it takes explicit acks and waits for them longer than any exchange lasts.
func (s *stream) newConsumer(options object) *durable {
	name := s.newName("C")
	c := &durable{stream: s, path: s.name + "." + name, options: object{"name": name, "ack_policy": "explicit", "ack_wait": time.Hour}}
	if options["direct"] == nil {
		c.options["durable_name"] = name
	}
	c.configure(options)
	return c
}

func (c *durable) configure(options object) {
	maps.Copy(c.options, options)
	c.api("CONSUMER.CREATE."+c.path, object{"stream_name": c.name, "config": c.options}, nil)
}

func (c *durable) consumerInfo() (info consumerInfo) {
	c.api("CONSUMER.INFO."+c.path, nil, &info)
	return info
}

func (c *durable) delete() { c.api("CONSUMER.DELETE."+c.path, nil, nil) }

// pull sends a pull request, and returns its inbox.
func (c *durable) pull(request object) *inbox {
	in := c.newInbox(fmt.Sprintf("the pull request %s to %s", encode(request), encode(c.options)))
	in.ask("$JS.API.CONSUMER.MSG.NEXT."+c.path, encode(request))
	return in
}

// advisories subscribes to the consumer's advisories and metrics of some kinds.
func (c *durable) advisories(kinds ...string) *inbox {
	in := c.listen(c.anyClient(), "$JS.EVENT.*.CONSUMER.*."+c.path, "", "the listener for advisories of "+string(encode(c.options)))
	in.intercept = func(a arrival) bool { return !slices.Contains(kinds, a.String()) }
	c.Sleep(prompt) // the other servers have to learn of the subscription
	return in
}

// nextDelivery counts a delivery that is expected, and describes it.
func (c *durable) nextDelivery(seq, count, pending uint64) string {
	c.deliveries++
	return describeDelivery(response.Delivery{Count: count, StreamSeq: seq, ConsumerSeq: c.deliveries, Pending: pending})
}

// delivered returns a message in the form in which the consumer delivers it.
func (c *durable) delivered(seq uint64) message {
	m := c.get(seq)
	if c.options["headers_only"] != true {
		return m
	}
	fields := bytes.TrimSuffix(bytes.TrimPrefix(m.header, []byte("NATS/1.0\r\n")), []byte("\r\n"))
	m.header, m.payload = fmt.Appendf(nil, "NATS/1.0\r\n%sNats-Msg-Size: %d\r\n\r\n", fields, len(m.payload)), nil
	return m
}

// expectContents compares a delivery with the message that was stored.
func (c *durable) expectContents(a arrival, seq uint64) {
	m := c.delivered(seq)
	if a.Subject != m.subject || !bytes.Equal(a.Header, m.header) || !bytes.Equal(a.Payload, m.payload) {
		c.Fail(classWrong, "%s delivers message %d on %s with the header %q and the payload %.40q", c.path, seq, a.Subject, a.Header, a.Payload)
	}
}

// respond sends an acknowledgement of any kind, and waits for its confirmation.
func (c *durable) respond(to arrival, body string) {
	if !c.Failed() {
		c.expectEqual("the confirmation of "+body, c.request(to.Reply, []byte(body)), "")
	}
}

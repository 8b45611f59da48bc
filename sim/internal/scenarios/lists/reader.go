package lists

import (
	"fmt"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// reader is one read of the bucket through an ordered push consumer.
type reader struct {
	client   scenario.Client
	bucket   *bucket
	name     string
	openedAt int64
	// ofJava says that the reader gets no payloads, and that its consumer soon expires without a subscriber.
	ofJava bool
	// connection is that of its subscription, or 0 before that.
	connection uint64
	// stopped is set once the read is over, or a library would have replaced the consumer.
	stopped bool

	// want is what the bucket held at its start, and got what has been delivered.
	want []message
	got  []response.Delivery
	// metErasure is set if any message was erased during the read. erased are those that were erased before the subscription.
	metErasure bool
	erased     []uint64
}

// open creates a consumer for a key or a pattern, with the options of a library. No write may be under way.
func (s *story) open(c scenario.Client, options, policy, selected string) *reader {
	b := s.bucket
	r := &reader{client: c, bucket: b, name: fmt.Sprint("list", len(s.readers)), openedAt: c.Now(), want: b.matching(selected)}
	r.ofJava = options == scenario.JavaKeysReader
	if policy == "last_per_subject" {
		r.want = lastPerSubject(r.want)
	}
	s.readers = append(s.readers, r)

	const request = `{"stream_name":%q,"config":{"deliver_subject":%q,"deliver_policy":%q,"filter_subject":%q,%s}}`
	answer := c.Request(scenario.API("CONSUMER.CREATE."+b.stream+"."+r.name, request, b.stream, r.inbox(), policy, b.prefix+selected, options))
	r.stopped = !answer.Succeeded()
	return r
}

func (r *reader) inbox() string { return "_R." + r.name }

const defaultInactiveThreshold = 5 * time.Second

func (r *reader) subscribe() {
	r.connection = r.client.Connection()
	if r.following() {
		r.client.Subscribe(r.inbox(), r.inbox(), r.receive)
		r.client.Await(r.client.Flush)
	}
	if mayHaveExpired := r.ofJava && r.client.Now()-r.openedAt >= int64(defaultInactiveThreshold); mayHaveExpired {
		r.stopped = true
	}
}

// following reports whether the reader can get further deliveries.
func (r *reader) following() bool {
	return !r.stopped && r.connection != 0 && r.connection == r.client.Connection()
}

func (r *reader) noteErased(m message) {
	r.metErasure = true
	if r.connection == 0 {
		r.erased = append(r.erased, m.seq)
	}
}

func (r *reader) receive(a *scenario.Answer) {
	d, isMessage := response.ParseDelivery(a.Reply)
	if !isMessage || r.stopped || r.bucket.client.Rotten() {
		return
	}
	if d.ConsumerSeq != uint64(len(r.got)+1) {
		r.stopped = true
		return
	}

	if m := r.bucket.written[d.StreamSeq-1]; m.subject != string(a.Subject) || !r.ofJava && m.payload != string(a.Payload) {
		r.client.Wrong("list-altered", "consumer %s delivers message %d as %.20q on %s", r.name, d.StreamSeq, a.Payload, a.Subject)
	}
	if n := len(r.got); n > 0 && d.StreamSeq <= r.got[n-1].StreamSeq {
		r.client.Wrong("list-order", "consumer %s delivers message %d after %d", r.name, d.StreamSeq, r.got[n-1].StreamSeq)
	}
	r.got = append(r.got, d)
}

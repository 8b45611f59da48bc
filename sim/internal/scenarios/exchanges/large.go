package exchanges

import (
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
)

// The server holds deliveries back only after a megabyte or two, so largeDeliveries needs a large stream. One replica in memory keeps it cheap.
const (
	largeMessages     = 40
	largeMessageBytes = 64 << 10
)

// largeDeliveries is an exchange with consumers that are slowed down by flow control, by a rate limit, or by a client that does not read.
func (r *run) largeDeliveries() {
	s := r.newStream(object{"storage": "memory", "num_replicas": 1})
	for range largeMessages {
		s.store(s.add("a", largeMessageBytes))
	}
	s.flowControl()
	keyed.Pick(r.rand, s.rateLimit, s.congestion, s.congestion)()
	r.api("STREAM.PURGE."+s.name, nil, nil)
}

// largePayloads is an exchange with a few messages that are large enough to take their own path to the disk. Some are compressed there.
func (r *run) largePayloads() {
	s := r.newStream(object{"storage": "file", "compression": keyed.Pick(r.rand, "none", "s2", "s2")})
	var added []message
	for range 3 {
		added = append(added, s.add("0.0", keyed.Pick(r.rand, 100, r.rand.Between(16<<10, 160<<10), r.rand.Between(16<<10, 160<<10))))
	}
	s.store(added...)

	keyed.Pick(r.rand, s.deleteOne, s.stepDown, s.expectState)()
	in := s.directGet(object{"seq": 1, "batch": len(added)})
	got, _ := s.receiveAll(in)
	s.expectEqual(in.purpose, got, seqsOf(s.messages))
}

// flowControl leaves the first request for flow control unanswered until the consumer has stalled, and then answers all of them.
func (s *stream) flowControl() {
	in := s.newInbox("the subscriber of a consumer with flow control")
	var requests []string
	answering := false
	in.intercept = func(a arrival) bool {
		isRequest := a.String() == "100 FlowControl Request"
		if isRequest {
			requests = append(requests, a.Reply)
		}
		if isRequest && answering {
			in.client.Publish(a.Reply, nil)
		}
		return isRequest
	}

	window := 2 << 20
	options := object{"deliver_subject": in.subject, "flow_control": true, "idle_heartbeat": 2 * beat, "ack_policy": "none"}
	if s.rand.Chance(300) {
		options["direct"], window = true, 64<<10 // as for a mirror
	}
	c := s.newConsumer(options)
	receive := func() arrival { return in.expect(c.nextDelivery(c.deliveries+1, 1, s.last-c.deliveries-1)) }

	// The message that exceeds the window is still sent.
	var a arrival
	for received := 0; received <= window && !s.Failed(); received += a.size() {
		a = receive()
	}
	s.Sleep(prompt)
	if len(requests) != 1 {
		s.Fail(classWrong, "%s has filled its window, and has made %d requests for flow control", c.path, len(requests))
		return
	}
	in.expectAt(a.at+2*beat, describeHeartbeat(c.deliveries, c.deliveries)+", Nats-Consumer-Stalled: "+requests[0])

	answering = true
	in.client.Publish(requests[0], nil)
	for c.deliveries < s.last {
		receive()
	}
	c.delete()
}

// rateLimit expects a first megabyte at once, and the other messages at the rate of the consumer.
func (s *stream) rateLimit() {
	const burstBytes = 1 << 20
	bytesPerSecond := s.rand.Between(1, 4) << 20
	in := s.newInbox("the subscriber of a consumer with a rate limit")
	c := s.newConsumer(object{"deliver_subject": in.subject, "rate_limit_bps": 8 * bytesPerSecond, "ack_policy": "none"})

	begun, received := s.Now(), 0
	paidAt := func(bytes int) time.Duration {
		return begun + time.Duration(max(bytes-burstBytes, 0))*time.Second/time.Duration(bytesPerSecond)
	}
	for seq := uint64(1); seq <= s.last; seq++ {
		// The server may wait until it can send twice as much as it has last tried to.
		want := c.nextDelivery(seq, 1, s.last-seq)
		a := in.next(paidAt(received+3*largeMessageBytes)+prompt, want)
		s.expectEqual(in.purpose, a, want)
		if a.at < paidAt(received)-prompt {
			s.Fail(classTiming, "%s has sent %d bytes in %v, at a limit of %d a second", c.path, received, a.at-begun, bytesPerSecond)
		}
		received += a.size()
	}
	c.delete()
}

// congestion lets a client ask for more than its connection may buffer, and stop reading. Another worker must not have to wait for that
// client. In the end each message has been delivered once, and the slow client still has its connection.
func (s *stream) congestion() {
	const workerBatch = 4
	c := s.newConsumer(nil)
	next, number := "$JS.API.CONSUMER.MSG.NEXT."+c.path, s.connections
	leader, _ := s.Hub.Invariants.StreamLeader(s.name)
	slow := s.listen(s.connect(leader), s.newName("inbox."), "", "a client that stops reading")

	resumesAt := s.Now() + keyed.Pick(s.rand, 3*beat, 10*beat) // before or after the server takes waiting deliveries back
	s.Hub.DelayReads(func(client int, at int64) int64 {
		if client != number {
			return 0
		}
		return max(int64(resumesAt)-at, 0)
	})
	slow.ask(next, encode(object{"batch": largeMessages - workerBatch, "expires": time.Minute}))
	s.Sleep(prompt)

	seen := map[uint64]bool{}
	receive := func(in *inbox, by time.Duration) {
		a := in.next(by, "a delivery")
		d, _ := response.ParseDelivery([]byte(a.Reply))
		if d.Count != 1 || seen[d.StreamSeq] {
			s.Fail(classWrong, "%s gets %q", in.purpose, a)
		}
		seen[d.StreamSeq] = true
	}
	worker := c.pull(object{"batch": workerBatch, "expires": time.Minute})
	for range workerBatch {
		receive(worker, s.Now()+prompt)
	}
	for range largeMessages - workerBatch {
		receive(slow, max(resumesAt, s.Now())+prompt)
	}
	s.Hub.DelayReads(nil)
	c.delete()
}

package delivery

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
)

// proposeFor sends a request in a step of its own, and applies nothing.
func (w *fakeWorld) proposeFor(inbox, body string) {
	w.listen(inbox, 1)
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: []byte(body)})
	w.dispatcher.Flush(w.now)
}

// worldWith returns a world with one consumer, whose configuration has these JSON fields.
func worldWith(t *testing.T, fields string) *fakeWorld {
	config, err := jsapi.ParseConsumerConfig([]byte(`{"name":"C",` + fields + `}`))
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld()
	w.createConsumer(1, config)
	return w
}

func TestRunOfAnAbandonedRequestIsNotOvertaken(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckAll, AckWait: time.Hour, MaxDeliver: -1})
	for range 4 {
		w.publish(fakeMessage{subject: "a.b"})
	}
	w.proposeFor("first", `{"batch":2,"max_bytes":500}`)
	w.listen("first", 0)
	w.proposeFor("second", `{"batch":4,"max_bytes":500}`)
	w.commit()

	var got []uint64
	for _, m := range w.sent {
		if ack, ok := jsapi.ParseAckReply(m.reply); ok && ack.Delivered == 1 {
			got = append(got, ack.StreamSeq)
		}
	}
	if !slices.Equal(got, []uint64{1, 2, 3, 4}) {
		t.Errorf("sent:%s", w.history())
	}
}

func TestWorkersThatLeaveDuringASyncLoseNoRun(t *testing.T) {
	const (
		backlog = 40
		plain   = `{"batch":100}`
		bounded = `{"batch":100,"max_bytes":100000}`
		single  = `{"batch":1,"max_bytes":100000,"group":"g"}`
		noAcks  = `"ack_policy":"none"`
		once    = `"ack_policy":"explicit","ack_wait":30000000000,"max_deliver":1`
	)
	for _, c := range []struct {
		name, config  string
		leaves, stays []string
		lost          int
	}{
		{name: "one of two", config: noAcks, leaves: []string{bounded}, stays: []string{bounded}, lost: 1},
		{name: "the one without max_bytes", config: noAcks, leaves: []string{plain}, stays: []string{bounded}, lost: 1},
		{name: "the one with max_bytes", config: noAcks, leaves: []string{bounded}, stays: []string{plain}},
		{name: "alone with two requests", config: noAcks, leaves: []string{bounded, bounded}, lost: 1},
		{name: "alone with headers_only", config: noAcks + `,"headers_only":true`, leaves: []string{bounded}, lost: 1},
		{name: "priority group", config: noAcks + `,"priority_groups":["g"],"priority_policy":"overflow"`, leaves: []string{single, single}, lost: 1},
		{name: "max_deliver 1", config: once, leaves: []string{bounded}, stays: []string{bounded}},
		{name: "alone with max_deliver 1", config: once, leaves: []string{bounded}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := worldWith(t, c.config)
			for range backlog {
				w.publish(fakeMessage{subject: "a.b"})
			}
			ask := func(inbox string, bodies ...string) {
				w.listen(inbox, 1)
				for _, body := range bodies {
					w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: inbox, Body: []byte(body)})
				}
			}
			ask("leaves", c.leaves...)
			ask("stays", c.stays...)
			w.dispatcher.Flush(w.now)
			w.listen("leaves", 0)
			w.commit()
			ask("returns", slices.Repeat(c.leaves, backlog)...)
			w.commit()

			messages := slices.DeleteFunc(w.sent, func(m sent) bool { return m.reply == "" })
			if lost := backlog - len(messages); lost != c.lost {
				t.Errorf("%d messages are lost, want %d", lost, c.lost)
			}
		})
	}
}

func TestRemovalLetsNoLargerHeaderExceedMaxBytes(t *testing.T) {
	for _, policy := range []jsapi.AckPolicy{jsapi.AckExplicit, jsapi.AckNone} {
		w := newWorld()
		w.createConsumer(1, &jsapi.ConsumerConfig{
			Name: "C", AckPolicy: policy, AckWait: time.Hour, MaxDeliver: -1, HeadersOnly: true,
			MemoryStorage: true, Replicas: 1, // without acks, only an ordered consumer delivers several such messages at once
		})
		for range 4 {
			w.publish(fakeMessage{subject: "a.b", size: 1000})
		}
		w.publish(fakeMessage{subject: "a.b", header: "NATS/1.0\r\nName: a rather long value\r\n\r\n"})
		w.proposeFor("in", `{"batch":4,"max_bytes":230}`)
		w.remove(1)
		w.commit()

		if len(w.sent) != 4 || w.sent[3].reply != "" {
			t.Errorf("with the ack policy %v, want three messages and a status:%s", policy, w.history())
		}
	}
}

// The request waits at max_ack_pending. The next new message would fit into it, but the message of the NAK does not.
func TestNakInTheLogCostsHeadersOnlyNoConsumerSequence(t *testing.T) {
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{
		Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxDeliver: -1, MaxAckPending: 1, HeadersOnly: true,
	})
	w.publish(fakeMessage{subject: "a.b", header: "NATS/1.0\r\nName: a value that is too long for the second request\r\n\r\n"})
	w.publish(fakeMessage{subject: "a.b", size: 1000})
	w.proposeFor("first", `{"batch":1}`)
	w.commit()

	nak := command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}
	w.dispatcher.ExpectAck(testGroup, &nak)
	w.Propose(testGroup, &nak)
	w.proposeFor("second", `{"batch":1,"max_bytes":100}`)
	w.commit()

	if len(w.sent) != 2 || w.sent[1].reply != "" {
		t.Errorf("want one message and a status:%s", w.history())
	}
	if used := w.states[0].Delivered().Consumer; used != 1 {
		t.Errorf("one delivery has used %d consumer sequences", used)
	}
}

// fleetWorld returns a consumer with a priority policy, whose workers with max_bytes wait when a burst of messages arrives.
func fleetWorld(t *testing.T, policy string, workers, messages int) *fakeWorld {
	config, body := `"ack_policy":"explicit","ack_wait":30000000000,"max_deliver":-1`, `{"batch":1000,"max_bytes":100000}`
	if policy != "" {
		config += fmt.Sprintf(`,"priority_groups":["g"],"priority_policy":%q`, policy)
		body = `{"batch":1000,"max_bytes":100000,"group":"g"}`
	}
	w := worldWith(t, config)
	for i := range workers {
		w.proposeFor(fmt.Sprint("worker", i), body)
	}
	for range messages {
		w.publish(fakeMessage{subject: "a.b"})
	}
	return w
}

func TestBurstReachesEveryWorkerOfAFleet(t *testing.T) {
	for _, policy := range []string{"", "overflow", "prioritized"} {
		for _, c := range []struct{ workers, messages int }{
			{workers: InFlightMax + 1, messages: InFlightMax + 1},
			{workers: runsInFlightMax + 50, messages: runsInFlightMax + 50},
			{workers: 200, messages: 2 * dividedMessages},
		} {
			w := fleetWorld(t, policy, c.workers, c.messages)
			w.commit()

			busy := map[string]bool{}
			for _, m := range w.sent {
				busy[m.to] = true
			}
			if len(w.sent) != c.messages || len(busy) != c.workers {
				t.Errorf("policy %q: %d of %d messages reach %d of %d workers", policy, len(w.sent), c.messages, len(busy), c.workers)
			}
		}
	}
}

func TestBacklogOfAFleetFillsASync(t *testing.T) {
	for _, policy := range []string{"", "overflow"} {
		w := fleetWorld(t, policy, 500, 4*dividedMessages)
		w.dispatcher.Flush(w.now)
		w.applyEntry()
		if len(w.sent) != dividedMessages {
			t.Errorf("policy %q: one sync carries %d messages, want %d", policy, len(w.sent), dividedMessages)
		}
	}
}

func TestBacklogReachesAFleetWithSmallRequestsInOneSync(t *testing.T) {
	const workers = 200
	w := fleetWorld(t, "", 0, 0)
	for i := range workers {
		w.proposeFor(fmt.Sprint("worker", i), `{"batch":2,"max_bytes":100000}`)
	}
	for range 8 * dividedMessages {
		w.publish(fakeMessage{subject: "a.b"})
	}
	w.dispatcher.Flush(w.now)
	w.applyEntry()
	if delivered := w.Consumer(testGroup, 1).NumAckPending(); delivered != 2*workers {
		t.Errorf("one sync carries %d messages, want %d", delivered, 2*workers)
	}
}

func TestFleetGetsLongRunsOnlyWhileABacklogLasts(t *testing.T) {
	const workers, limit = 200, dividedMessages
	w := worldWith(t, fmt.Sprintf(`"ack_policy":"explicit","ack_wait":30000000000,"max_deliver":-1,"max_ack_pending":%d`, limit))
	for i := range workers {
		w.proposeFor(fmt.Sprint("worker", i), `{"batch":1000,"max_bytes":1000000}`)
	}

	for burst := range 2 {
		for range 6 * limit {
			w.publish(fakeMessage{subject: "a.b"})
		}
		var reached []int
		for w.commit(); len(w.sent) > 0; w.commit() {
			busy := map[string]bool{}
			for _, m := range w.sent {
				busy[m.to] = true
				ack, _ := jsapi.ParseAckReply(m.reply)
				w.entry = append(w.entry, command.Command{
					Kind: command.Ack, Consumer: 1, StreamSeq: ack.StreamSeq, ConsumerSeq: ack.ConsumerSeq, Deliveries: ack.Delivered,
				})
			}
			reached = append(reached, len(busy))
			w.sent = nil
		}
		if len(reached) != 6 || reached[0] != workers || reached[3] != InFlightMax {
			t.Errorf("burst %d: the divisions reach %v workers, want all in the first, and %d in the fourth", burst, reached, InFlightMax)
		}
	}

	w.dispatcher.StreamLost(w.now, testGroup)
	w.dispatcher.StreamLed(w.now, testGroup)
	c := w.dispatcher.find(testGroup, 1)
	state, _ := c.ahead()
	if got := c.pull.sharers(state, workers, limit); got != workers {
		t.Errorf("a new leader takes the earlier bursts for a backlog, and divides the next one among %d workers", got)
	}
}

func TestRequestsThatArriveOneByOneGetAtMostInFlightMaxDelivers(t *testing.T) {
	const workers = InFlightMax + 1
	w := newWorld()
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C"})
	w.listen("in", 1)
	for range 2 * workers {
		w.publish(fakeMessage{subject: "a"})
	}
	for range workers {
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in"})
		w.dispatcher.Flush(w.now)
	}

	proposed := len(w.entry)
	w.commit()
	if proposed != InFlightMax || len(w.sent) != workers {
		t.Errorf("%d Delivers were in flight, and %d workers are served", proposed, len(w.sent))
	}
}

func TestPlainRequestAmongManyBoundedOnesGetsOneMessageInADivision(t *testing.T) {
	for bounded, want := range map[int]int{WaitingDefaultMax: 10, WaitingDefaultMax + 1: 1} {
		w := newWorld()
		w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C"})
		p := &w.dispatcher.find(testGroup, 1).pull
		p.waiting.push(&request{left: 10})
		for range bounded {
			p.waiting.push(&request{left: 1, bounded: true})
		}
		if got := p.divide(2*bounded, 1)[0].count; got != want {
			t.Errorf("beside %d bounded requests, its share is %d messages, want %d", bounded, got, want)
		}
	}
}

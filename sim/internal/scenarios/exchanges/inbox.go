package exchanges

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// inbox is a subscription that queues its messages until the exchange expects them.
type inbox struct {
	run     *run
	client  *sites.Client
	subject string
	// purpose names it in findings.
	purpose string
	queue   []arrival
	// intercept, unless nil, sees each message first, and keeps it out of the queue by returning true.
	intercept   func(arrival) bool
	unsubscribe func() // nil once it is closed
}

// arrival is a message with the time at which its client got it.
type arrival struct {
	*sites.Message
	at time.Duration
}

// newInbox subscribes any client to a new subject.
func (r *run) newInbox(purpose string) *inbox {
	return r.listen(r.anyClient(), r.newName("inbox."), "", purpose)
}

// listen subscribes a client, in a queue group unless group is empty.
func (r *run) listen(client *sites.Client, subject, group, purpose string) *inbox {
	in := &inbox{run: r, client: client, subject: subject, purpose: purpose}
	in.unsubscribe = client.Subscribe(subject, group, func(m *sites.Message) {
		if a := (arrival{m, r.Now()}); in.intercept == nil || !in.intercept(a) {
			in.queue = append(in.queue, a)
		}
	})
	r.inboxes = append(r.inboxes, in)
	return in
}

func (in *inbox) close() {
	if in.unsubscribe != nil {
		in.unsubscribe()
		in.unsubscribe = nil
	}
}

// ask sends a request whose answers come to the inbox.
func (in *inbox) ask(subject string, body []byte) {
	in.client.PublishRequest(subject, in.subject, body)
}

// next takes the next message, which has to arrive by a time. want describes it in the finding. After a failure the message is empty.
func (in *inbox) next(by time.Duration, want string) arrival {
	r := in.run
	if !r.Await(max(by-r.Now(), 0), func() bool { return len(in.queue) > 0 }) {
		r.Fail(classTiming, "%s still waits for %q at %v", in.purpose, want, by)
		return arrival{Message: &sites.Message{}}
	}
	a := in.queue[0]
	in.queue = in.queue[1:]
	return a
}

// expect requires the next message to be prompt, and to have a description.
func (in *inbox) expect(want string) arrival {
	a := in.next(in.run.Now()+prompt, want)
	in.run.expectEqual(in.purpose, a, want)
	return a
}

// expectAt is like expect for a message that a timer causes. The client knows only roughly when the server has set that timer.
func (in *inbox) expectAt(due time.Duration, want string) arrival {
	a := in.next(due+prompt, want)
	in.run.expectEqual(in.purpose, a, want)
	if a.at < due-prompt || a.at > due+prompt {
		in.run.Fail(classTiming, "%s gets %q at %v instead of %v", in.purpose, a, a.at, due)
	}
	return a
}

func (in *inbox) expectEmpty() {
	if len(in.queue) > 0 {
		in.run.Fail(classWrong, "%s gets the unexpected %q at %v", in.purpose, in.queue[0], in.queue[0].at)
	}
}

// String describes a status by its header, a delivery by its numbers, an advisory by its kind, and any other message by its payload.
func (a arrival) String() string {
	if response.Status(a.Header) != 0 {
		lines := bytes.TrimSpace(bytes.TrimPrefix(a.Header, []byte("NATS/1.0 ")))
		return strings.ReplaceAll(string(lines), "\r\n", ", ")
	}
	if d, isDelivery := response.ParseDelivery([]byte(a.Reply)); isDelivery {
		return describeDelivery(d)
	}
	if tokens := strings.Split(a.Subject, "."); len(tokens) > 4 && tokens[1] == "EVENT" {
		return tokens[4]
	}
	return string(a.Payload)
}

func describeDelivery(d response.Delivery) string {
	return fmt.Sprintf("delivery %d of message %d with consumer sequence %d and %d pending", d.Count, d.StreamSeq, d.ConsumerSeq, d.Pending)
}

// size is what a message counts towards max_bytes and flow control.
func (a arrival) size() int { return len(a.Subject) + len(a.Reply) + len(a.Header) + len(a.Payload) }

func (a arrival) isHeartbeat() bool { return bytes.HasPrefix(a.Header, []byte("NATS/1.0 100 Idle")) }

// describeHeartbeat is the description of a heartbeat that reports the latest delivery.
func describeHeartbeat(consumerSeq, streamSeq uint64) string {
	return fmt.Sprintf("100 Idle Heartbeat, Nats-Last-Consumer: %d, Nats-Last-Stream: %d", consumerSeq, streamSeq)
}

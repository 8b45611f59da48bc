package exchanges

import (
	"fmt"
	"time"

	"weir/sim/internal/keyed"
)

// redeliveries is an exchange in which a client fails to process one message in various ways. Each redelivery, each advisory, and the end of
// the idle consumer must come at the right time, even if the leader changes meanwhile.
func (r *run) redeliveries() {
	f := &failing{maxDeliver: uint64(r.rand.Between(3, 5)), waits: []time.Duration{r.someBeats()}}
	options := object{"ack_wait": f.waits[0], "max_deliver": f.maxDeliver, "sample_freq": "100"}
	if r.rand.Chance(400) {
		f.waits = append(f.waits, r.someBeats())
		options["backoff"] = f.waits
	}

	s := r.newStream(nil)
	if r.rand.Chance(500) {
		f.inbox = r.newInbox("the subscriber of a push consumer")
		options["deliver_subject"] = f.inbox.subject
	}
	f.durable = s.newConsumer(options)
	f.events = f.advisories("MSG_NAKED", "MSG_TERMINATED", "MAX_DELIVERIES", "ACK", "DELETED")
	if f.inbox == nil {
		f.inbox = f.pull(object{"batch": 100, "expires": time.Minute})
	}

	for range r.rand.Between(1, 2) {
		f.follow(f.publishPaused())
	}
	f.leave()
}

// someBeats draws a duration that is clearly longer than prompt.
func (r *run) someBeats() time.Duration { return time.Duration(r.rand.Between(2, 6)) * beat }

// failing is the consumer and the client of redeliveries.
type failing struct {
	*durable
	inbox, events *inbox
	maxDeliver    uint64
	// waits holds how long the consumer waits for an ack after each delivery. The last one applies to all further deliveries.
	waits []time.Duration
}

// publishPaused publishes a message, in some cases while the consumer is paused. It returns when the delivery is due.
func (f *failing) publishPaused() (due time.Duration) {
	due = f.Now()
	if f.rand.Chance(300) {
		due += f.someBeats()
		f.api("CONSUMER.PAUSE."+f.path, object{"pause_until": wallTime(due)}, nil)
	}
	f.publish(1)
	return due
}

// follow reacts to the deliveries of the last message until the consumer is done with it.
func (f *failing) follow(due time.Duration) {
	for count := uint64(1); count <= f.maxDeliver; count++ {
		a := f.inbox.expectAt(due, f.nextDelivery(f.last, count, 0))
		wait := f.waits[min(int(count), len(f.waits))-1]
		due = a.at + wait

		// A delay or a report of progress is left out with a back-off list, which changes their meaning.
		reactions := []string{"silence", "step down", "-NAK", "+ACK", "+TERM"}
		if len(f.waits) == 1 {
			reactions = append(reactions, "delay", "+WPI")
		}
		switch reaction := keyed.Pick(f.rand, reactions...); reaction {
		case "step down":
			f.stepDown()
		case "-NAK":
			due = f.Now()
			f.respond(a, reaction)
			f.events.expect("MSG_NAKED")
		case "delay":
			delay := f.someBeats()
			due = f.Now() + delay
			f.respond(a, fmt.Sprintf(`-NAK {"delay":%d}`, delay))
			f.events.expect("MSG_NAKED")
		case "+WPI":
			f.Sleep(wait / 2)
			due = f.Now() + wait
			f.respond(a, reaction)
		case "+ACK":
			f.respond(a, reaction)
			f.events.expect("ACK")
			return
		case "+TERM":
			f.respond(a, reaction)
			f.events.expect("MSG_TERMINATED")
			return
		}
	}
	f.events.expectAt(due, "MAX_DELIVERIES")
}

// leave gives the consumer an inactive threshold, and expects it to be deleted only once its client has gone.
func (f *failing) leave() {
	// A pull consumer lasts longer than its threshold, and the leader looks for abandoned requests only once in that time.
	const threshold, latest = 2 * beat, 10 * beat
	f.configure(object{"inactive_threshold": threshold})
	f.Sleep(f.someBeats())
	f.events.expectEmpty()

	leftAt := f.Now()
	f.inbox.close()
	if f.options["deliver_subject"] != nil {
		f.events.expectAt(leftAt+threshold, "DELETED")
		return
	}
	f.expectEqual(f.events.purpose, f.events.next(leftAt+latest, "DELETED"), "DELETED")
}

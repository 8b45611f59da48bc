package delivery

import (
	"weir/model/command"
	"weir/model/jsapi"
)

// confirmSent tells the stream which messages of a consumer without acks have left the server, if their deliveries need no confirmation
// (confirm.go). A stream with interest retention keeps them until then, since their bytes may have to be read from the disk first. The
// owner calls Flush when all effects of an entry have been handed to the Dispatcher: what is not in the queue by then has been sent, or was
// handed out by an earlier leader, whose clients are gone. It returns false if the stream refuses the command.
func (o *outbox) confirmSent() bool {
	state := o.consumer.state()
	if state == nil {
		return true
	}
	through, waits := state.Unsent()
	if !waits {
		return true
	}
	if next := o.firstMessage(); next != nil {
		through = next.streamSeq - 1
	}
	if through <= o.confirmed {
		return true
	}
	o.command = command.Command{Kind: command.Ack, Consumer: o.consumer.key.id, StreamSeq: through}
	if o.env.Propose(o.consumer.key.group, &o.command) {
		o.confirmed = through
		return true
	}
	o.consumer.retryAt = after(o.now, RetryNanos)
	o.consumer.arm(o.consumer.retryAt)
	return false
}

// withoutAcks reports whether clients of the consumer do not acknowledge messages.
func (c *activeConsumer) withoutAcks() bool { return c.config.AckPolicy == jsapi.AckNone }

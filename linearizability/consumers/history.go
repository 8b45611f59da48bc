package consumers

import "weir/linearizability/history"

// History is what the clients of one consumer have seen. Times are nanoseconds on one clock, from 0 on. The lists may be in any order.
type History struct {
	// Name begins the text of each violation.
	Name string
	Config
	Stream     Stream
	Deliveries []Delivery
	// Acks must be complete if the history has Infos, MaxAckPending, AckWaits or Drained.
	Acks  []Ack
	Infos []Info

	// GivenUp reports whether the server has said, in an advisory, that a message has reached max_deliver. It is nil if no client has
	// listened to the advisories.
	GivenUp func(seq uint64) bool
	// LostInBreak, unless nil, reports whether the client's own connection has broken while a message was on its way. A break that the
	// stop or failure of a server has caused does not count, and neither does that of a route.
	LostInBreak func(seq uint64) bool
}

// Config describes a consumer.
type Config struct {
	// Filter selects the subjects; "" is all.
	Filter string
	// OwedFrom stands for the deliver policy: the consumer may leave out messages that were sent before this time.
	OwedFrom int64
	// MaxDeliver and MaxAckPending are limits if they are positive.
	MaxDeliver, MaxAckPending int
	// AckWaits has the wait after the first attempt, after the second, and so on. The last element holds for all further attempts.
	AckWaits []int64
	// Cumulative stands for the ack policy "all": an ack also covers all earlier messages.
	Cumulative bool
	// Drained says that the consumer has reported, after the last publish, that nothing is left to deliver or to acknowledge.
	Drained bool
}

// Stream is what is known of the consumer's stream. With the zero value, only the delivered messages are known, and none is removed.
type Stream struct {
	// Messages are those that are known to have been stored.
	Messages []Message
	// RemovableFrom returns the earliest time at which anything but this consumer's ack can have removed a message, or history.Never.
	RemovableFrom func(seq uint64) int64

	index *streamIndex // see Indexed
}

// Message is a stored message. Here and in a Delivery, a Subject of "" and a Value of 0 are not known.
type Message struct {
	Seq     uint64
	Subject string
	// Value stands for the payload.
	Value uint64
	// Sent is the call of the publish.
	Sent int64
	// Limited says that a limit of the stream, such as max_age, or a TTL can remove the message some day.
	Limited bool
	// MayBeLate says that the publish has no answer, and may have taken effect only after the consumer was drained.
	MayBeLate bool
}

// Delivery is a message that a client has got.
type Delivery struct {
	// Call is no later than the request for the message, and Return is its arrival.
	Call, Return              int64
	Seq, Attempt, ConsumerSeq uint64
	Subject                   string
	Value                     uint64
	// Previous is, for a watch, the sequence of the previous message, or the sequence after which the watch was to begin.
	Previous uint64
	// AfterFailure says that the stream's leader may have failed before this delivery, and that the next leader was not serving yet when
	// the publish was called. The failure of a follower does not count, and neither does the step-down of a healthy leader.
	AfterFailure bool
	// MayBeRepeat says that the failure of a server, a route or a disk may have caused this delivery, or an unseen one since the message's
	// previous delivery. It matters only under cumulative acks.
	MayBeRepeat bool
	// ClockError is how much too early the delivery may come, because the clocks of servers are wrong.
	ClockError int64
}

// Ack is a worker's answer to the message at Seq. A term counts as an ack.
type Ack struct {
	// Return is the arrival of the confirmation, or history.Never.
	Call, Return int64
	Seq          uint64
	// Nak makes it a request for another attempt, which acknowledges nothing.
	Nak bool
}

// Info is the answer to a request for the consumer's state.
type Info struct {
	Call, Return int64
	// Floor is the ack floor: the sequence up to which the consumer is done with all messages.
	Floor uint64
	history.ConsumerState
}

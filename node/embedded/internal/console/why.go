package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Reason says in a few words why a consumer is not delivering, or that it is. Unlike a problem it holds at once, and may be harmless.
type Reason string

const (
	delivering   Reason = "delivering"
	caughtUp     Reason = "caught up"
	awaitsAcks   Reason = "waits for acks"
	paused       Reason = "paused"
	windowFull   Reason = "at max_ack_pending"
	gaveUp       Reason = "gave up on messages"
	deadLettered Reason = "has dead letters"
	noMatchYet   Reason = "no match yet"
	noMatch      Reason = "no subject matches"
	nobodyPulls  Reason = "nobody pulls"
	noSubscriber Reason = "nobody subscribes"
	heldBack     Reason = "held back"
)

// Explanation is a Reason in full.
type Explanation struct {
	Text     string    `json:"text"`
	Commands []Command `json:"commands,omitempty"`
}

// betweenDeliveries is for how long after a delivery a consumer counts as delivering. A busy worker has no pull waiting most of the time.
const betweenDeliveries = 3 * time.Second

// judge returns the reason of a consumer. trouble is the kind of its problem, if it has one. unreadLetters is set if its dead-letter
// subject holds messages that nothing reads.
func (r *Consumer) judge(trouble monitor.ProblemKind, unreadLetters bool) Reason {
	c, config, stream := r.info, r.info.Config, r.stream
	recent := func(last *jsapi.Time) bool {
		return last != nil && time.Duration(c.TimeStamp-*last) < betweenDeliveries
	}
	idle := c.NumPending == 0 && c.NumAckPending == 0
	sawMessages := stream.State.Msgs > 0 && (config.DeliverPolicy == jsapi.DeliverAll || stream.State.LastTime > c.Created)
	neverMatched := sawMessages && c.Delivered.Consumer == 0 && len(config.Filters()) > 0

	switch {
	case c.Paused:
		return paused
	case atMaxAckPending(c) && !recent(c.AckFloor.Last):
		return windowFull
	case recent(c.Delivered.Last):
		return delivering
	case idle && trouble == monitor.ProblemConsumerFilter:
		return noMatch
	case idle && neverMatched:
		return noMatchYet
	case idle && r.exhausted > 0:
		return gaveUp
	case idle && unreadLetters:
		return deadLettered
	case idle:
		return caughtUp
	case config.Push() && !c.PushBound:
		return noSubscriber
	case !config.Push() && c.NumWaiting == 0:
		return nobodyPulls
	case c.NumPending == 0:
		return awaitsAcks
	}
	return heldBack
}

func atMaxAckPending(c *jsapi.ConsumerInfo) bool {
	return c.Config.MaxAckPending > 0 && c.NumAckPending >= c.Config.MaxAckPending
}

func (r *Consumer) explain() *Explanation {
	c, config, stream := r.info, r.info.Config, r.stream
	filters := strings.Join(clipAll(config.Filters()), ", ")
	work := fmt.Sprintf("The consumer has %s to deliver and %s unacknowledged",
		english.Plural(int(c.NumPending), "message", ""), humanize.Comma(int64(c.NumAckPending)))
	unmatched := fmt.Sprintf("The stream holds %s, and none from the consumer's position on matches %s.",
		english.Plural(int(stream.State.Msgs), "message", ""), filters)
	subjects := command("List the subjects that the stream holds", "nats stream subjects", c.Stream)

	e := &Explanation{}
	switch r.Reason {
	case delivering:
		e.Text = work + "."
		if atMaxAckPending(c) {
			e.Text += " That is all that max_ack_pending allows, so the acks set the pace."
		}
	case caughtUp:
		e.Text = "The consumer has nothing to deliver, and nothing is unacknowledged."
		if filters != "" && stream.State.LastSeq > c.Delivered.Stream {
			e.Text += fmt.Sprintf(" The stream is at sequence %d, and no message after %d matches %s.", stream.State.LastSeq, c.Delivered.Stream, filters)
			e.Commands = []Command{subjects}
		}
	case gaveUp:
		e.Text = fmt.Sprintf("The consumer has nothing to deliver, but the stream holds %s that the consumer has given up on, and will not deliver again.",
			english.Plural(int(r.exhausted), "message", ""))
	case deadLettered:
		e.Text = fmt.Sprintf("The consumer has nothing to deliver, but its dead-letter subject %s holds %s.",
			r.DeadLetter, english.Plural(int(r.DeadLetters), "failed message", ""))
	case awaitsAcks:
		e.Text = work + ". A message that gets no ack is delivered again after ack_wait, or after its back-off."
	case paused:
		e.Text = work + ", and is paused."
		if config.PauseUntil != nil {
			e.Text += fmt.Sprintf(" The pause ends in %v.", time.Duration(*config.PauseUntil-c.TimeStamp).Round(time.Second))
		}
		e.Commands = []Command{command("Resume now", "nats consumer resume", c.Stream, c.Name)}
	case windowFull:
		e.Text = work + ", which is all that max_ack_pending allows. Each ack lets one new message through, so check that the workers acknowledge."
		raise := fmt.Sprint("nats consumer edit --max-pending ", 2*config.MaxAckPending)
		e.Commands = []Command{command("If they do, and can take more", raise, c.Stream, c.Name)}
	case noMatchYet:
		e.Text = "The consumer waits for its first message. " + unmatched
		e.Commands = []Command{subjects}
	case noMatch:
		e.Text = unmatched
		if len(stream.Config.Subjects) > 0 {
			e.Text += " The stream listens on " + strings.Join(clipAll(stream.Config.Subjects), ", ") + "."
		}
		e.Commands = []Command{subjects, command("Correct the filter", "nats consumer edit --filter SUBJECT", c.Stream, c.Name)}
	case nobodyPulls:
		e.Text = work + ", and no client is asking for messages. Its application is stopped, is busy, or lacks the permission to pull."
	case noSubscriber:
		e.Text = work + ", and no client subscribes to its deliver subject"
		if config.DeliverGroup != "" {
			e.Text += " in the queue group " + clip(config.DeliverGroup)
		}
		e.Text += ". Start its application."
	case heldBack:
		e.Text = work + ", and a client is waiting. " + brake(config)
	}
	if config.OrdersPerSubject() && c.NumAckPending > 0 {
		e.Text += " With weir.order_per_subject, a message that waits for the ack of the previous one on its subject counts as unacknowledged."
	}
	return e
}

// brake names the option that can keep messages from a client that is waiting.
func brake(config *jsapi.ConsumerConfig) string {
	switch {
	case len(config.PriorityGroups) > 0:
		return "With priority groups, a pull gets nothing while another client is pinned, or while the backlog is below the pull's threshold."
	case config.ReplayPolicy == jsapi.ReplayOriginal:
		return "With the replay policy original, messages keep the pauses with which they were published."
	case config.RateLimitBitsSec > 0:
		return "The consumer has a rate limit."
	case config.FlowControl:
		return "With flow control, the consumer waits until the client has processed what it was sent."
	}
	return "Each delivery is first synced by a majority of the stream's replicas. If this lasts, see the problems of their servers."
}

package collector

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/internal/limits"
	"weir/node/monitor"
)

const (
	// A consumer is stuck when nothing was acknowledged for two ack waits, but at least stuckAfter.
	stuckAfter = 10 * time.Second
	// unreadAfter is how long a consumer or an MQTT session with a backlog may be without a client.
	unreadAfter = time.Minute
	// A filter that could match and never has is suspect while its consumer is between these ages. Later its subject is taken to be rare.
	unmatchedAfter = time.Minute
	unmatchedUntil = 24 * time.Hour
	// comparedPairs is the number of pairs of a filter and a subject up to which they are compared. Longer lists are not typed by hand.
	comparedPairs = 1024
)

func (d *diagnosis) checkConsumers(g *Group) {
	id := g.Entry.Group
	for _, listed := range slices.Clone(g.Stream.Consumers()) {
		if d.yield() {
			if g = d.env.Group(id); g == nil || !g.runs() || !g.Leads {
				return
			}
		}
		c := g.Stream.ConsumerByName(listed.Name())
		if c == nil {
			continue
		}

		for _, p := range [...]*monitor.Problem{d.consumerLoss(g, c), d.consumerStall(g, c), d.consumerFilter(g, c)} {
			if p != nil {
				p.Account, p.Stream, p.Consumer = g.Entry.Account, g.Entry.Name, c.Name()
				p.Command = cmp.Or(p.Command, monitor.ShellCommand("nats consumer info", p.Stream, p.Consumer))
				d.add(*p)
			}
		}
	}
}

func (d *diagnosis) consumerLoss(g *Group, c *consumer.State) *monitor.Problem {
	missed, last := c.Missed()
	// The watcher of a key-value bucket wants only the latest value of each key.
	watches := g.Stream.Config().MaxMsgsPerSubject > 0 && c.Config().AckPolicy == jsapi.AckNone
	stillBehind := c.NumPending() > 0 && c.Delivered().Last < last
	over := d.age(last) >= limits.EpisodeGap && !stillBehind
	if missed == 0 || watches || over {
		return nil
	}

	return &monitor.Problem{
		Kind: monitor.ProblemConsumerLoss, Since: d.ago(d.age(last)),
		What:   fmt.Sprintf("the limits of the stream have removed at least %s that the consumer had not received", count(missed, "message")),
		Remedy: "Start or add workers, or raise the stream's max_msgs, max_bytes, max_age or max_msgs_per_subject.",
	}
}

func (d *diagnosis) consumerStall(g *Group, c *consumer.State) *monitor.Problem {
	noAck := d.age(cmp.Or(c.AckFloor().Last, c.Created())).Round(time.Second)
	noDelivery := d.age(cmp.Or(c.Delivered().Last, c.Created())).Round(time.Second)
	patience := max(2*c.Config().AckWait, stuckAfter)
	// A burst after a quiet time also fills the window, with an old last ack. Then deliveries are recent, and none is repeated.
	unanswered := c.NumAckPending() > 0 && noAck >= patience && (c.NumRedelivered() > 0 || noDelivery >= patience)

	switch {
	case c.Paused():
	case unanswered && c.AtMaxAckPending():
		return &monitor.Problem{
			Kind: monitor.ProblemConsumerStuck,
			What: fmt.Sprintf("the consumer is stuck: nothing was acknowledged for %v, and its %s fill max_ack_pending while %d more wait",
				noAck, count(c.NumAckPending(), "unacknowledged message"), c.NumPending()),
			Remedy: "Check that its workers run and acknowledge. If certain messages keep failing, set max_deliver and keep them as dead letters.",
		}
	case unanswered && c.NumRedelivered() > 0:
		return &monitor.Problem{
			Kind:   monitor.ProblemConsumerStuck,
			What:   fmt.Sprintf("the consumer redelivers %s, and nothing was acknowledged for %v", count(c.NumRedelivered(), "message"), noAck),
			Remedy: "Check why its workers fail, or raise ack_wait if they are slow.",
		}
	case (c.NumPending() > 0 || unanswered) && noDelivery >= unreadAfter && !d.hasClient(g, c):
		return &monitor.Problem{
			Kind: monitor.ProblemConsumerUnread,
			What: fmt.Sprintf("the consumer has no client and has delivered nothing for %v, with %s to do",
				noDelivery, count(c.NumPending()+uint64(c.NumAckPending()), "message")),
			Remedy: "Start its application, or pause the consumer if it is not needed now.",
		}
	}
	return nil
}

func (d *diagnosis) hasClient(g *Group, c *consumer.State) bool {
	info := jsapi.ConsumerInfo{Config: c.Config()}
	d.env.FillConsumerInfo(g.Entry.Group, c.ID(), &info)
	return info.NumWaiting > 0 || info.PushBound
}

func (d *diagnosis) consumerFilter(g *Group, c *consumer.State) *monitor.Problem {
	if len(c.Filters()) == 0 || c.NumPending() > 0 {
		return nil
	}

	var what string
	remedy := "Compare the filter with the subjects of the stream, and correct it."
	if filter := foreignFilter(g.Stream.Config(), c.Filters()); filter != "" {
		what = fmt.Sprintf("the filter %s matches no subject that the stream takes", filter)
	} else if d.neverMatched(g, c) {
		what = "no message of the stream has ever matched the filter " + strings.Join(c.Filters(), ", ")
		remedy += " If such messages are only rare, do nothing."
	} else {
		return nil
	}
	return &monitor.Problem{
		Kind: monitor.ProblemConsumerFilter, What: what, Remedy: remedy, Command: monitor.ShellCommand("nats stream subjects", g.Entry.Name),
	}
}

// foreignFilter returns a filter that no new message of a stream can match, or "".
func foreignFilter(config *jsapi.StreamConfig, filters []string) string {
	storesOthers := len(config.Subjects) == 0 || len(config.Sources) > 0 || config.SubjectTransform != nil
	if storesOthers || len(filters)*len(config.Subjects) > comparedPairs {
		return ""
	}
	for _, filter := range filters {
		if !slices.ContainsFunc(config.Subjects, func(taken string) bool { return subject.Overlaps(taken, filter) }) {
			return filter
		}
	}
	return ""
}

// neverMatched reports whether a young consumer has passed over messages and delivered none. Watchers, which do not acknowledge, often wait
// for a key that does not exist yet.
func (d *diagnosis) neverMatched(g *Group, c *consumer.State) bool {
	age := d.age(c.Created())
	missed, _ := c.Missed()
	matched := c.Delivered().Consumer > 0 || missed > 0
	if matched || c.Config().AckPolicy == jsapi.AckNone || age < unmatchedAfter || age > unmatchedUntil {
		return false
	}

	state := g.Stream.State()
	return int64(state.LastTime) > c.Created() || state.Msgs > 0 && c.Config().DeliverPolicy == jsapi.DeliverAll
}

// Devices sleep, so an MQTT session with fewer than abandonedQueue messages may be without its client for abandonedAfter.
const (
	abandonedQueue = 100
	abandonedAfter = 24 * time.Hour
	// abandonedPerAccount is how many of the largest such sessions are listed.
	abandonedPerAccount = 10
)

const endSession = "Only if the device is gone for good, give up its messages with weir mqtt end."

func (d *diagnosis) checkSessions(g *Group) {
	sessions := g.Stream.MQTT()
	if sessions == nil {
		return
	}

	abandoned := func(leftAt int64, queued int) bool {
		if queued >= abandonedQueue {
			return d.age(leftAt) >= unreadAfter
		}
		return d.age(leftAt) >= abandonedAfter
	}
	for _, s := range sessions.LargestAbsent(abandonedPerAccount, abandoned) {
		d.add(monitor.Problem{
			Kind: monitor.ProblemMQTTAbandoned, Account: g.Entry.Account, Session: s.ClientID, Since: d.ago(d.age(s.LeftAt)),
			What: fmt.Sprintf("the MQTT session has had no client for %v, and keeps %s (%d bytes)",
				d.age(s.LeftAt).Round(time.Second), count(s.Queued, "message"), s.QueuedBytes),
			Remedy: "Bring the device back. " + endSession, Command: "weir mqtt sessions",
		})
	}
}

package collector

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/internal/limits"
	"weir/node/monitor"
)

const (
	// A consumer is stuck when a delivery has failed and no worker has made progress for another ack wait, but at least stuckAfter.
	stuckAfter = 10 * time.Second
	// A subject is stuck when its oldest message has had stuckAttempts deliveries, and the next one has waited for stuckAfter.
	stuckAttempts = 5
	// lateAckWithin is how long a worker has to answer for a message that was evicted while it had it.
	lateAckWithin = 10 * time.Second
	// unreadAfter is how long a consumer or an MQTT session with a backlog may be without a client.
	unreadAfter = time.Minute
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

		found := [...]*monitor.Problem{d.consumerLoss(g, c), d.givenUp(c), d.evictedUnacked(g, c), d.consumerStall(g, c), d.consumerFilter(g, c)}
		for _, p := range found {
			if p != nil {
				p.Account, p.Stream, p.Consumer = g.Entry.Account, g.Entry.Name, c.Name()
				p.Command = cmp.Or(p.Command, monitor.ShellCommand("nats consumer info", p.Stream, p.Consumer))
				d.add(*p)
			}
		}
	}
}

const raiseLimits = "raise the stream's max_msgs, max_bytes, max_age or max_msgs_per_subject."

// recent reports whether a tally has grown lately.
func (d *diagnosis) recent(t consumer.Tally) bool {
	return t.Messages > 0 && d.age(t.Last) < limits.EpisodeGap
}

// browses reports whether a consumer is an ephemeral reader of a stream that keeps nothing for it. It outlives its program for a while.
func browses(g *Group, c *consumer.State) bool {
	return c.Config().Durable == "" && g.Stream.Config().Retention == jsapi.LimitsRetention
}

// checkQueue reports the messages of a work queue or interest stream that were lost without any consumer missing them.
func (d *diagnosis) checkQueue(g *Group) {
	lost := g.Stream.Unconsumed()
	if !d.recent(lost) {
		return
	}

	// A queue with workers may leave its dead letters to expire.
	kind := monitor.ProblemUnacknowledged
	if g.Stream.State().Consumers == 0 {
		kind = monitor.ProblemConsumerLoss
	}
	d.add(monitor.Problem{
		Kind: kind, Account: g.Entry.Account, Stream: g.Entry.Name, Since: d.ago(d.age(lost.Last)),
		What: fmt.Sprintf("the limits of the stream have removed %s that no consumer was going to deliver",
			english.Plural(int(lost.Messages), "unacknowledged message", "")),
		Remedy:  "Make sure that a consumer reads each subject, or " + raiseLimits,
		Command: monitor.ShellCommand("nats consumer report", g.Entry.Name),
	})
}

func (d *diagnosis) consumerLoss(g *Group, c *consumer.State) *monitor.Problem {
	missed := c.Outcomes().Missed
	stillBehind := c.NumPending() > 0 && c.Delivered().Last < missed.Last
	if browses(g, c) || !d.recent(missed) && !stillBehind {
		return nil
	}

	return &monitor.Problem{
		Kind: monitor.ProblemConsumerLoss, Since: d.ago(d.age(missed.Last)),
		What: fmt.Sprintf("the limits of the stream have removed at least %s that the consumer had not received",
			english.Plural(int(missed.Messages), "message", "")),
		Remedy: "Start or add workers, or " + raiseLimits,
	}
}

func (d *diagnosis) givenUp(c *consumer.State) *monitor.Problem {
	failed := c.Outcomes().GivenUp
	if !d.recent(failed) {
		return nil
	}
	if c.Failures().Enabled() {
		return d.refusedDeadLetters(failed)
	}

	return &monitor.Problem{
		Kind: monitor.ProblemUnacknowledged, Item: "max_deliver", Since: d.ago(d.age(failed.Last)),
		What: fmt.Sprintf("the consumer has stopped delivering %s at max_deliver, without storing a dead letter",
			english.Plural(int(failed.Messages), "message", "")),
		Remedy: "Check why the consumer's workers fail. To collect such messages, give the consumer a dead-letter subject. See weir help consumers.",
	}
}

func (d *diagnosis) evictedUnacked(g *Group, c *consumer.State) *monitor.Problem {
	o := c.Outcomes()
	if browses(g, c) || !d.recent(o.Unacked) || d.age(o.SilentSince) < lateAckWithin {
		return nil
	}

	return &monitor.Problem{
		Kind: monitor.ProblemUnacknowledged, Item: "limits", Since: d.ago(d.age(o.SilentSince)),
		What: fmt.Sprintf("the limits of the stream have removed %s that no worker has acknowledged",
			english.Plural(int(o.Unacked.Messages), "delivered message", "")),
		Remedy: "Check that the consumer's workers acknowledge their messages, or " + raiseLimits,
	}
}

func (d *diagnosis) consumerStall(g *Group, c *consumer.State) *monitor.Problem {
	if c.Paused() || browses(g, c) && !d.hasClient(g, c) {
		return nil
	}

	// No worker can make progress during a pause, so both times count from its end.
	o := c.Outcomes()
	noAck := d.age(max(o.FailingSince, o.Resumed)).Round(time.Second)
	failing := o.FailingSince != 0 && c.NumAckPending() > 0 && noAck >= max(c.Config().AckWait, stuckAfter)

	// A worker that is busy with a long job has no pull waiting.
	busy := c.NumAckPending() > 0 && c.NumQueued() == 0
	due := c.NumPending() + uint64(c.NumQueued())
	idle := d.age(max(c.Delivered().Last, c.AckFloor().Last, c.Created(), o.Resumed)).Round(time.Second)

	blocker, stuckSubjects := c.OldestBlocker(stuckAttempts)

	switch {
	case stuckSubjects > 0 && d.age(max(blocker.WaitingSince, o.Resumed)) >= stuckAfter:
		return stuckSubject(g, blocker, stuckSubjects-1)
	case failing && c.AtMaxAckPending():
		return &monitor.Problem{
			Kind: monitor.ProblemConsumerStuck,
			What: fmt.Sprintf("the consumer is stuck: deliveries have failed for %v, and its %s fill max_ack_pending while %d more wait",
				noAck, english.Plural(c.NumAckPending(), "unacknowledged message", ""), c.NumPending()),
			Remedy: "Check that the consumer's workers are running and acknowledge their messages. " +
				"If certain messages keep failing, set max_deliver and a dead-letter subject. See weir help consumers.",
		}
	case failing && c.NumRedelivered() > 0:
		return &monitor.Problem{
			Kind: monitor.ProblemConsumerStuck,
			What: fmt.Sprintf("the consumer redelivers %s, and nothing was acknowledged for %v",
				english.Plural(c.NumRedelivered(), "message", ""), noAck),
			Remedy: "Check why the consumer's workers fail, or raise ack_wait if they are slow.",
		}
	case due > 0 && !busy && idle >= unreadAfter && !d.hasClient(g, c):
		return &monitor.Problem{
			Kind: monitor.ProblemConsumerUnread,
			What: fmt.Sprintf("the consumer has no client and has delivered nothing for %v, with %s waiting",
				idle, english.Plural(int(due), "message", "")),
			Remedy: monitor.ProblemConsumerUnread.Remedy(),
		}
	}
	return nil
}

// stuckSubject describes a subject that order per subject holds up. The consumer may be making progress on all other subjects.
func stuckSubject(g *Group, b consumer.Blocker, others int) *monitor.Problem {
	what := fmt.Sprintf("the subject %.256q is stuck behind message %d, which has been delivered %d times without an ack", b.Subject, b.Seq, b.Attempts)
	if others > 0 {
		what += fmt.Sprintf(", and %s stuck too", english.Plural(others, "more subject is", "more subjects are"))
	}
	return &monitor.Problem{
		Kind: monitor.ProblemConsumerStuck, What: what,
		Remedy: "Check why the workers fail on that message. The later messages of its subject wait until a worker acknowledges or " +
			"terminates it, because the consumer has weir.order_per_subject. See weir help consumers.",
		Command: monitor.ShellCommand("nats stream get", g.Entry.Name, strconv.FormatUint(b.Seq, 10)),
	}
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

	// A copy that is restored beside its original takes only the default subject, and its consumers keep their filters.
	config := g.Stream.Config()
	isCopy := slices.Equal(config.Subjects, []string{config.Name}) && g.Stream.CountFrom(config.Name, 1) < g.Stream.State().Msgs

	filter := foreignFilter(config, c.Filters())
	if filter == "" || isCopy {
		return nil
	}
	return &monitor.Problem{
		Kind: monitor.ProblemConsumerFilter, What: fmt.Sprintf("the filter %s matches none of the stream's subjects", filter),
		Remedy:  monitor.ProblemConsumerFilter.Remedy(),
		Command: monitor.ShellCommand("nats stream subjects", g.Entry.Name),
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

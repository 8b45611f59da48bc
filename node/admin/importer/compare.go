package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/model/subject"
)

// view is what clients see of a stream on one server.
type view struct {
	info      *streamInfo
	consumers map[string]*jsapi.ConsumerInfo
	messages  *contents
}

// look reads the info of a stream and its consumers.
func (a api) look(ctx context.Context, stream string) (v view, err error) {
	if v.info, err = a.info(ctx, stream); err != nil {
		return v, err
	}
	v.consumers, err = a.consumers(ctx, stream)
	return v, err
}

// comparison finds the differences between a stream at the source and at the target. Both go on meanwhile: messages expire, schedules
// fire, and sources are copied. What each server does by itself is no difference.
type comparison struct {
	source, target view
	// sent is nil if the target had the stream before this run.
	sent *manifest
	// shared is the last sequence up to which both streams have the same history.
	shared uint64
	// clockOffset is how far the later of the servers' clocks is ahead of this one.
	clockOffset time.Duration
	// gaps has an entry for each consumer whose position differs.
	gaps map[string]*gap
	// resumed is, for each source, the lowest position from which the target has been seen to copy.
	resumed map[string]uint64

	// The messages by outcome: not at the target, not at the source, the same two beyond shared, and unequal.
	missing, removed, newAtSource, newAtTarget, unequal tally
	equal, consumers                                    int
	// evicted are those that an existing stream lacks and may have removed for newer ones. unreplaced has the last of them on each subject
	// until such a newer one is found.
	evicted    tally
	unreplaced map[string]uint64
	// problems make the import fail, notes do not.
	problems, notes []string
}

// tally counts messages in ascending order.
type tally struct{ count, first, last uint64 }

func (t *tally) add(seq uint64) {
	if t.count == 0 {
		t.first = seq
	}
	t.count++
	t.last = seq
}

func (t tally) String() string {
	if t.count == 1 {
		return fmt.Sprintf("1 message (sequence %d)", t.first)
	}
	return fmt.Sprintf("%d messages (sequences %d to %d)", t.count, t.first, t.last)
}

// gap counts the messages of a consumer that one side has delivered and the other has not: those in (after, through].
type gap struct {
	tally
	after, through uint64
	filters        *subject.Patterns
}

// compare compares the stream on both servers.
func (m *migration) compare(ctx context.Context, sent *manifest) (c *comparison, err error) {
	c = &comparison{sent: sent}
	if c.target, err = m.awaitTarget(ctx, sent); err != nil {
		return nil, fmt.Errorf("at the target: %w", err)
	}
	if c.source, err = m.source.look(ctx, m.name); err != nil {
		return nil, fmt.Errorf("at the source: %w", err)
	}
	c.setClockOffset()
	m.compared = c.source
	if err := m.discountRemoved(ctx, c); err != nil {
		return nil, fmt.Errorf("at the source: %w", err)
	}

	// An old source takes longer to open than the target would wait for its reader.
	if c.source.messages, err = m.source.open(ctx, c.source, false); err != nil {
		return nil, fmt.Errorf("at the source: %w", err)
	}
	defer c.source.messages.close()
	if c.target.messages, err = m.target.open(ctx, c.target, false); err != nil {
		return nil, fmt.Errorf("at the target: %w", err)
	}
	defer c.target.messages.close()
	return c, c.run(ctx)
}

// awaitTarget looks at the target once it shows all that was sent, or has had the time for that. A cluster of nats-server answers a
// restore first, and then elects the leaders of the stream and its consumers.
func (m *migration) awaitTarget(ctx context.Context, sent *manifest) (view, error) {
	for deadline := time.Now().Add(requestTimeout); ; {
		v, err := m.target.look(ctx, m.name)
		ready := sent == nil || err == nil && sent.shownIn(v)
		if ready || time.Now().After(deadline) || !sleep(ctx, busyEvery) {
			return v, err
		}
	}
}

func (sent *manifest) shownIn(v view) bool {
	for name, deliveries := range sent.deliveries {
		if c := v.consumers[name]; c == nil || c.Delivered.Consumer < deliveries {
			return false
		}
	}
	return v.info.State.LastSeq >= sent.lastSeq
}

// discountRemoved corrects the pending acks of the source. nats-server can count messages there that it has removed.
func (m *migration) discountRemoved(ctx context.Context, c *comparison) error {
	if c.sent == nil {
		return nil
	}

	c.source.consumers = maps.Clone(c.source.consumers)
	for name, pending := range c.sent.pending {
		from, to := c.source.consumers[name], c.target.consumers[name]
		if from == nil || to == nil || from.NumAckPending != len(pending) || to.NumAckPending >= len(pending) {
			continue
		}

		corrected := *from
		for _, p := range pending {
			message, err := m.source.firstMessage(ctx, m.name, ">", p.Seq)
			if err != nil {
				return err
			}
			if message == nil || message.Seq != p.Seq {
				corrected.NumAckPending--
			}
		}
		c.source.consumers[name] = &corrected
	}
	return nil
}

func (c *comparison) setClockOffset() {
	c.clockOffset = time.Until(time.Unix(0, int64(max(c.source.info.TimeStamp, c.target.info.TimeStamp))))
}

func (c *comparison) run(ctx context.Context) error {
	c.shared = min(c.source.messages.state.LastSeq, c.target.messages.state.LastSeq)
	if c.sent != nil {
		c.shared = c.sent.lastSeq
	}
	c.findGaps()
	c.resumed = map[string]uint64{}
	c.unreplaced = map[string]uint64{}
	if err := c.compareMessages(ctx); err != nil {
		return err
	}
	c.reportStream()
	c.reportEvicted()
	c.reportSources()
	for _, name := range slices.Sorted(maps.Keys(c.source.consumers)) {
		c.reportConsumer(name)
	}
	return nil
}

func (c *comparison) findGaps() {
	c.gaps = map[string]*gap{}
	for name, from := range c.source.consumers {
		if to := c.target.consumers[name]; to != nil && !from.Config.Sourcing && to.Delivered.Stream != from.Delivered.Stream {
			c.gaps[name] = &gap{
				after:   min(from.Delivered.Stream, to.Delivered.Stream),
				through: max(from.Delivered.Stream, to.Delivered.Stream),
				filters: subject.NewPatterns(from.Config.Filters()),
			}
		}
	}
}

func (c *comparison) note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *comparison) problem(format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

func (c *comparison) reportStream() {
	from, to := &c.source.info.Config, &c.target.info.Config
	sameOrigin := func(a, b *jsapi.StreamSource) bool { return a.IndexName() == b.IndexName() }
	if !slices.Equal(from.Subjects, to.Subjects) || from.Retention != to.Retention || !slices.EqualFunc(from.Copied(), to.Copied(), sameOrigin) {
		c.problem("it has other subjects, sources or retention at the target")
	}
	if to.DuplicateWindow < from.DuplicateWindow {
		c.note("its duplicate_window is %v at the target, and not %v", to.DuplicateWindow, from.DuplicateWindow)
	}
	if last := c.target.messages.state.LastSeq; last < c.shared {
		c.problem("it ends at sequence %d at the target, and not at %d", last, c.shared)
	}
	if c.missing.count > 0 {
		c.problem("the target lacks %v; clients may use it there already", c.missing)
	}
	if c.unequal.count > 0 {
		c.problem("the target has other content for %v", c.unequal)
	}
	if c.newAtSource.count > 0 {
		c.problem("the source has got %v since the copy was made, which the target lacks", c.newAtSource)
	}
	if c.removed.count > 0 {
		c.problem("the source has removed %v since the copy was made, which the target still has", c.removed)
	}
	if c.newAtTarget.count > 0 {
		c.note("clients have published %v at the target", c.newAtTarget)
	}
}

// reportSources reports the messages that the target copies from its sources although the source stream had them already.
func (c *comparison) reportSources() {
	if c.sent == nil {
		return
	}
	c.problems = append(c.problems, c.sent.problems...)

	reported := c.target.info.positions()
	for _, name := range slices.Sorted(maps.Keys(c.sent.positions)) {
		at, want := reported[name], c.sent.positions[name]
		if at == nil {
			continue
		}
		resumed, copying := c.resumed[name]
		upToDate := at.Lag == 0 && at.Active >= 0
		if !copying && (upToDate || c.sent.predicted) {
			continue
		}
		if !copying {
			resumed = at.Seq
		}
		if resumed < want {
			c.problem("it copies the sequences %d to %d of %s a second time", resumed+1, want, at.Name)
		}
	}
}

func (c *comparison) reportConsumer(name string) {
	from, to := c.source.consumers[name], c.target.consumers[name]
	switch {
	case from.Config.Sourcing: // its mirror or source moves it by itself
	case to != nil:
		c.consumers++
		c.reportProgress(from, to)
		if from.Config.MaxAckPending != to.Config.MaxAckPending || from.Config.MaxBatch != to.Config.MaxBatch {
			c.note("consumer %s has max_ack_pending %d and max_batch %d at the target, and not %d and %d", name,
				to.Config.MaxAckPending, to.Config.MaxBatch, from.Config.MaxAckPending, from.Config.MaxBatch)
		}
	case from.Config.InactiveThreshold > 0:
		c.note("consumer %s is not at the target; it ends after %v without clients", name, from.Config.InactiveThreshold)
	case c.sent != nil && slices.Contains(c.sent.consumers, name):
		c.problem("consumer %s is missing at the target", name)
	default:
		c.problem("consumer %s was created after the copy was made", name)
	}
}

// reportProgress compares what a consumer still has to deliver, or waits for, on both servers.
func (c *comparison) reportProgress(from, to *jsapi.ConsumerInfo) {
	var between tally
	if g := c.gaps[from.Name]; g != nil {
		between = g.tally
	}
	// again is how many more messages the target will deliver than the source would.
	again := int(between.count) + to.NumAckPending - from.NumAckPending
	config := &c.source.info.Config
	// A timer can end a pending message on one server a moment before it does on the other.
	timed := config.MaxAge > 0 || config.AllowMsgTTL || from.Config.MaxDeliver > 0
	switch {
	case to.Delivered.Consumer > from.Delivered.Consumer:
		c.note("consumer %s has delivered messages at the target", from.Name)
	case between.count > 0 && to.Delivered.Stream > from.Delivered.Stream:
		c.problem("consumer %s skips %v", from.Name, between)
	case between.count > 0 && again > 0:
		c.problem("consumer %s delivers %v again, of which %d were finished at the source%s", from.Name, between, again, rollbackHint(from, to))
	case between.count > 0:
		c.note("consumer %s delivers %v again at once, none of them finished, without their delays and delivery counts", from.Name, between)
	case again == 0:
	case timed && to.Delivered.Consumer == from.Delivered.Consumer:
		c.note("consumer %s waits for %d acks at the target, and for %d at the source", from.Name, to.NumAckPending, from.NumAckPending)
	case again > 0:
		c.problem("consumer %s delivers %d messages again that were finished at the source", from.Name, again)
	case to.Delivered.Consumer == from.Delivered.Consumer:
		c.problem("consumer %s waits for %d acks at the target, and not for %d", from.Name, to.NumAckPending, from.NumAckPending)
	}
}

// rollbackHint explains a consumer that has been set back to its ack floor.
func rollbackHint(from, to *jsapi.ConsumerInfo) string {
	if from.NumAckPending == 0 || to.NumAckPending > 0 || to.Delivered.Consumer != from.AckFloor.Consumer {
		return ""
	}
	return fmt.Sprintf(". The source does not tell which %d of them are pending; have these acknowledged before the import", from.NumAckPending)
}

package importer

import (
	"context"
	"fmt"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/seqset"
)

const (
	// comparedSequences is how many sequences at each end of a followed stream are compared byte for byte.
	comparedSequences = 16
	// finishAttempts is how often the last archive is sent, since a new leader of the target ends its upload.
	finishAttempts = 3
)

// finish gives an equal copy its consumers and positions, makes it visible, and reports whether it compares well.
//
// A failed attempt may still be under way at the target when the next one begins, and the two together can lose consumers. The comparison
// then names those consumers, and the operator has to create them.
func (s *staged) finish(ctx context.Context, source view) bool {
	sent, err := s.sendHead(ctx, source)
	for attempt := 1; err != nil && attempt < finishAttempts; attempt++ {
		sleep(ctx, time.Second)
		if s.trim(ctx, jsapi.Trim{}) == nil {
			sent, err = s.sendHead(ctx, source)
		}
	}
	if err != nil {
		s.say("NOT COPIED: %v; run the import again", err)
		return false
	}

	c, err := s.compareEnds(ctx, source, sent)
	if err != nil {
		s.say("NOT COMPARED: %v; run the import again", err)
		return false
	}
	return s.report(c)
}

func (s *staged) sendHead(ctx context.Context, source view) (*manifest, error) {
	info := source.info
	state, consumers, err := s.source.head(ctx, source)
	if err != nil {
		return nil, err
	}

	// What timers have stored at the source since is left to those of the target.
	positions := state.SourceSeqs
	overtaken := state.LastSeq != info.State.LastSeq
	state.StreamState = info.State
	if !overtaken {
		state.SourceSeqs = positions
	} else {
		state.SourceTimes, state.SourceHistories = nil, nil
	}
	problems := s.addPositions(ctx, state, info)

	to, err := s.begin(ctx, info, jsapi.StageFinish)
	if err != nil {
		return nil, err
	}
	defer to.abort()
	if s.state.LastSeq != info.State.LastSeq {
		return nil, fmt.Errorf("the copy ends at sequence %d, and not at %d", s.state.LastSeq, info.State.LastSeq)
	}

	sent := to.addHead(state, consumers, info.Config)
	sent.problems = problems
	return sent, to.finish(ctx)
}

// compareEnds is compare in a time that does not depend on the size of the stream. Of the messages it reads only the first, the last, and
// those that a consumer has delivered on one side alone.
func (s *staged) compareEnds(ctx context.Context, source view, sent *manifest) (c *comparison, err error) {
	c = &comparison{source: source, sent: sent}
	if c.target, err = s.awaitTarget(ctx, sent); err != nil {
		return nil, fmt.Errorf("at the target: %w", err)
	}
	c.setClockOffset()
	if err := s.discountRemoved(ctx, c); err != nil {
		return nil, fmt.Errorf("at the source: %w", err)
	}

	state := &source.info.State
	var read seqset.Set
	add := func(first, last uint64) {
		if first, last = max(first, state.FirstSeq, 1), min(last, state.LastSeq); first <= last {
			read.AddRange(first, last)
		}
	}
	add(state.FirstSeq, state.FirstSeq+comparedSequences-1)
	add(state.LastSeq-min(state.LastSeq, comparedSequences-1), state.LastSeq)
	c.findGaps()
	for _, g := range c.gaps {
		add(g.after+1, g.through)
	}

	c.source.messages = &contents{state: &archive.State{StreamState: *state}, next: s.source.scan(s.name, rangesOf(&read)...).next}
	c.target.messages = &contents{state: &archive.State{StreamState: c.target.info.State}, next: s.target.scan(s.name, rangesOf(&read)...).next}
	if err := c.run(ctx); err != nil {
		return nil, err
	}

	c.reportTotals()
	return c, nil
}

// reportTotals compares the messages that were not read by their number and size.
func (c *comparison) reportTotals() {
	config, from, to := &c.source.info.Config, &c.source.info.State, &c.target.info.State
	c.equal = int(to.Msgs)

	wentOn := config.MaxAge > 0 || config.AllowMsgTTL || to.LastSeq > from.LastSeq
	if !wentOn && (from.Msgs != to.Msgs || from.Bytes != to.Bytes) {
		c.problem("it has %d messages of %d bytes at the target, and not %d of %d", to.Msgs, to.Bytes, from.Msgs, from.Bytes)
	}

	recent := time.Since(time.Unix(0, int64(from.LastTime)))+c.clockOffset < config.DuplicateWindow
	if recent && config.Retention != jsapi.LimitsRetention && from.Msgs < from.LastSeq {
		c.note("its duplicate window lacks the ids of messages that were acknowledged before they could be read")
	}
	for _, name := range c.sent.consumers {
		if consumer := c.target.consumers[name]; consumer != nil && consumer.NumAckPending > 0 {
			c.note("consumer %s waits for %d acks, and delivers these messages again unless the target gets them", name, consumer.NumAckPending)
		}
	}
}

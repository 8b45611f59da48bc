package importer

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// expiryMargin is how much earlier than by the clocks a message may be gone.
const expiryMargin = time.Second

// compareMessages reads both streams side by side, and counts the outcomes.
func (c *comparison) compareMessages(ctx context.Context) (err error) {
	var from, to *archive.Message
	for nextFrom, nextTo := true, true; ; {
		if nextFrom {
			if from, err = c.source.messages.next(ctx); err != nil {
				return err
			}
		}
		if nextTo {
			if to, err = c.target.messages.next(ctx); err != nil {
				return err
			}
		}
		nextFrom = from != nil && (to == nil || from.Seq <= to.Seq)
		nextTo = to != nil && (from == nil || to.Seq <= from.Seq)
		switch {
		case nextFrom && nextTo:
			c.onBoth(from, to)
		case nextFrom:
			c.onlyAtSource(from)
		case nextTo:
			c.onlyAtTarget(to)
		default:
			return nil
		}
	}
}

func (c *comparison) onBoth(from, to *archive.Message) {
	sameHeader := bytes.Equal(from.Header, to.Header) || bytes.Equal(withoutIdentity(from.Header), to.Header)
	switch {
	case from.Time == to.Time && bytes.Equal(from.Subject, to.Subject) && sameHeader && bytes.Equal(from.Payload, to.Payload):
		c.equal++
		c.countInGaps(to)
	case from.Seq > c.shared:
		c.onlyAtSource(from)
		c.onlyAtTarget(to)
	case c.sent == nil && c.generated(from) && (c.generated(to) || isAdvisory(to)):
		// Each server has gone on by itself since an earlier run.
	default:
		c.unequal.add(from.Seq)
	}
}

func (c *comparison) onlyAtSource(m *archive.Message) {
	switch {
	case m.Seq > c.shared:
		if !c.generated(m) {
			c.newAtSource.add(m.Seq)
		}
	case !c.mayBeGone(m, &c.target):
		c.missing.add(m.Seq)
	case c.sent == nil && !c.generated(m) && !c.mayHaveExpired(m, &c.target):
		c.noteEvicted(m)
	}
}

// noteEvicted takes a message that only the limits of an existing stream can excuse. That stream may just as well never have had it.
func (c *comparison) noteEvicted(m *archive.Message) {
	c.evicted.add(m.Seq)

	config, state := &c.target.info.Config, c.target.messages.state
	if pushedOut := (config.MaxMsgs > 0 || config.MaxBytes > 0) && m.Seq < state.FirstSeq; !pushedOut {
		c.unreplaced[string(m.Subject)] = m.Seq
	}
}

// noteReplacing takes a message of the target that may have replaced earlier ones.
func (c *comparison) noteReplacing(m *archive.Message) {
	delete(c.unreplaced, string(m.Subject))
	if string(header.Get(m.Header, header.Rollup)) == "all" {
		clear(c.unreplaced)
	}
}

// reportEvicted reports the messages of noteEvicted that later ones do not explain.
func (c *comparison) reportEvicted() {
	var lacking tally
	for _, seq := range slices.Sorted(maps.Values(c.unreplaced)) {
		lacking.add(seq)
	}

	switch {
	case c.evicted.count > 0 && c.equal == 0:
		c.problem("the target lacks %v, and has none in common with the source", c.evicted)
	case lacking.count > 0:
		c.problem("the target lacks %v, and has no newer one on the same subject", lacking)
	}
}

func (c *comparison) onlyAtTarget(m *archive.Message) {
	c.noteReplacing(m)

	switch {
	case m.Seq <= c.shared:
		if !c.mayBeGone(m, &c.source) {
			c.removed.add(m.Seq)
			c.countInGaps(m)
		}
	case !c.generated(m):
		c.newAtTarget.add(m.Seq)
	default:
		name, seq, sourced := header.ParseSource(header.Get(m.Header, header.StreamSource))
		if _, seen := c.resumed[string(name)]; sourced && seq > 0 && !seen {
			c.resumed[string(name)] = seq - 1
		}
	}
}

// countInGaps counts a message of the target for each consumer that has delivered it on only one side.
func (c *comparison) countInGaps(m *archive.Message) {
	for _, g := range c.gaps {
		if m.Seq > g.after && m.Seq <= g.through && (g.filters.Len() == 0 || g.filters.Matches(m.Subject)) {
			g.add(m.Seq)
		}
	}
}

// generated reports whether a server stores such a message by itself: a copy, the result of a schedule, a delete marker, or the
// advisory of a read.
func (c *comparison) generated(m *archive.Message) bool { return generated(&c.source.info.Config, m) }

func generated(config *jsapi.StreamConfig, m *archive.Message) bool {
	return config.Mirror != nil || fromReading(m) ||
		len(config.Sources) > 0 && header.Has(m.Header, header.StreamSource) ||
		config.AllowMsgSchedules && header.Has(m.Header, header.Scheduler) ||
		config.SubjectDeleteMarkerTTL > 0 && header.Has(m.Header, header.MarkerReason)
}

// mayBeGone reports whether a server may have removed a message by itself: it has expired, was a schedule, or has made room for newer ones.
func (c *comparison) mayBeGone(m *archive.Message, at *view) bool {
	config := &at.info.Config
	evicts := config.MaxMsgs > 0 || config.MaxBytes > 0 || config.MaxMsgsPerSubject > 0 || config.AllowRollup
	return c.mayHaveExpired(m, at) || evicts && at.messages.state.LastSeq > c.shared
}

func (c *comparison) mayHaveExpired(m *archive.Message, at *view) bool {
	config := &at.info.Config
	age := time.Since(time.Unix(0, m.Time)) + c.clockOffset + expiryMargin
	ttl := parseTTL(header.Get(m.Header, header.TTL))
	return config.MaxAge > 0 && age >= config.MaxAge ||
		config.AllowMsgTTL && ttl > 0 && age >= ttl ||
		config.AllowMsgSchedules && header.Has(m.Header, header.Schedule)
}

// parseTTL parses seconds or a duration. Anything else is 0.
func parseTTL(text []byte) time.Duration {
	if seconds, err := strconv.ParseInt(string(text), 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	ttl, _ := time.ParseDuration(string(text))
	return ttl
}

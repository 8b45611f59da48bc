package recorder

import (
	"bytes"
	"slices"

	"weir/linearizability/history"
	"weir/linearizability/models"
	"weir/model/jsapi"
	"weir/sim/internal/response"
)

// The model knows one rule for acks: a message may leave with its first ack, and is gone after a confirmed one. With several consumers,
// the history therefore gets only the ack that frees the message. What else may free it, such as the end of a consumer, becomes a TTL.

// ack is an answer that ends the deliveries of a message.
type ack struct {
	consumer *consumer
	client   int
	// confirmed is history.Never without a confirmation.
	sent, confirmed int64
}

// beginAck records the answer to a delivery, if it can remove the message.
func (s *Site) beginAck(m *Message, meta response.Delivery) *Call {
	st, c := s.origin(m.account(), m.Subject)
	keeps := bytes.HasPrefix(m.Body, []byte("-NAK")) || bytes.HasPrefix(m.Body, []byte("+WPI"))
	if st == nil || st.ended != "" || !st.Limits.AcksRemove() || keeps {
		return nil
	}

	a := &ack{consumer: c, client: m.Client, sent: st.site.world.Now(), confirmed: history.Never}
	st.acks[meta.StreamSeq] = append(st.acks[meta.StreamSeq], a)
	if len(m.Body) > 0 && string(m.Body) != "+ACK" {
		return nil
	}
	return &Call{end: func(header, payload []byte) {
		if len(header)+len(payload) == 0 && st.ended == "" {
			a.confirmed = st.site.world.Now()
		}
	}}
}

// needsAcks reports whether the consumer holds on to each message of its filters until that very message is acknowledged. Metadata may ask
// for dead letters.
func (c *consumer) needsAcks() bool {
	return c.config.AckPolicy == "explicit" && c.config.lasts() && c.config.beginsWithAll() && len(c.config.Metadata) == 0
}

func (c *consumer) wants(subject string) bool {
	covers := func(filter string) bool { return filter == "" || models.Covers(filter, subject) }
	if len(c.config.Filters) > 0 {
		return slices.ContainsFunc(c.config.Filters, covers)
	}
	return covers(c.config.Filter)
}

// doneWith returns from when on the consumer may be done with a message that has these acks, and by when it is sure to be.
func (c *consumer) doneWith(acks []*ack) (from, by int64) {
	if !c.needsAcks() {
		return c.CreatedAfter, history.Never
	}
	from, by = c.until, history.Never
	for _, a := range acks {
		if a.consumer == c {
			from, by = min(from, a.sent), min(by, a.confirmed)
		}
	}
	return from, by
}

// freed returns from when on the retention of the stream may remove a message, and by when it must have done so.
func (st *Stream) freed(publish *history.Record, acks []*ack) (from, by int64) {
	if st.site.run.consumedUnseen[st.name] {
		return 0, history.Never
	}

	// A work queue waits for any consumer. Interest waits for all that the message has found.
	anyDone, allDone, changed := history.Never, int64(0), history.Never
	for _, c := range st.consumers {
		changed = min(changed, c.until)
		if !c.wants(publish.Subject) {
			continue
		}
		doneFrom, doneBy := c.doneWith(acks)
		anyDone, by = min(anyDone, doneFrom), max(by, doneBy)
		if c.CreatedBy < publish.Call {
			allDone = max(allDone, doneFrom)
		}
	}

	// A consumer that has changed may want any message.
	if by == 0 || changed <= by {
		by = history.Never
	}
	if st.Limits.Retention == jsapi.WorkQueueRetention {
		return min(anyDone, changed), by
	}
	return allDone, by
}

// addRelease says in the history when the retention may remove the message at a sequence, whose publish is at a position.
func (st *Stream) addRelease(seq uint64, position int) {
	publish, acks := &st.Records[position], st.acks[seq]
	from, by := st.freed(publish, acks)

	i := slices.IndexFunc(acks, func(a *ack) bool { return a.sent >= from })
	if byAck := i >= 0 && acks[i].sent == from; !byAck && from != history.Never {
		if ttl := max(from-publish.Call, anyTime); publish.TTL == 0 || ttl < publish.TTL {
			publish.TTL = ttl
		}
	}
	if i < 0 {
		return
	}

	r := history.Record{Kind: history.Ack, Client: acks[i].client, Call: acks[i].sent, Return: by, At: seq, Via: &acks[i].consumer.Consumer}
	if by != history.Never {
		r.Outcome = history.OK
	}
	st.add(r, content{})
}

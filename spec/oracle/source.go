package oracle

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/rules"
)

// FollowSource switches the source with the given index name from the incarnation before (0: none) to a new one, starting after the given
// sequence.
func (s *Stream) FollowSource(source string, incarnation, before, after uint64) *jsapi.Error {
	if !s.hasSource(source) || incarnation == 0 || incarnation == before || before != s.Sourced[source].Incarnation {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	if s.Sourced == nil {
		s.Sourced = map[string]Copied{}
	}
	s.leaveIncarnation(source)
	s.Sourced[source] = Copied{incarnation, after}
	return nil
}

func (s *Stream) hasSource(name string) bool {
	for _, source := range s.Config.Sources {
		if source.IndexName() == name {
			return true
		}
	}
	_, before := s.Sourced[name] // a source removed by an update may still have commands in flight
	return before
}

// rememberSources keeps the sources known beyond an update, also those of which nothing has been copied yet.
func (s *Stream) rememberSources() {
	for _, source := range s.Config.Sources {
		if s.Sourced == nil {
			s.Sourced = map[string]Copied{}
		}
		if _, known := s.Sourced[source.IndexName()]; !known {
			s.Sourced[source.IndexName()] = Copied{}
		}
	}
}

// SourceMessage is the next message of a source, identified by its index name, that has been copied up to From.
type SourceMessage struct {
	Draft
	Source                 string
	Incarnation, From, Seq uint64
	// Time is its timestamp in the origin.
	Time int64
}

// CopySource stores a message of a source; Seq is its origin sequence. An empty subject means that the origin has no message up to Seq. The
// origin has checked the publisher's expectations, but a duplicate in this stream's window is skipped.
func (s *Stream) CopySource(now int64, d SourceMessage) *jsapi.Error {
	source, incarnation, from, seq := d.Source, d.Incarnation, d.From, d.Seq
	has := s.Sourced[source]
	if incarnation != has.Incarnation || from != has.Through || seq <= from || !s.hasSource(source) {
		return jsapi.CodeStreamSequenceNotMatch.Err()
	}
	onlyInput := len(s.Config.Subjects) == 0 && len(s.Config.Sources) == 1 && s.Config.Sources[0].IndexName() == source
	if !onlyInput && s.Version.Has(rules.SourcedRollupSparesOthers) {
		d.Header = rollingUpSubject(d.Header)
	}
	// The leader says so if the origin has only copied the total from a counter.
	keepsEras := s.Config.AllowMsgCounter && s.Version.Has(rules.CountersOutliveOrigins)
	relayed := keepsEras && parseFields(d.Header)["Nats-Counter-Sources"] == "relayed"
	if relayed {
		d.Header = withField(d.Header, "Nats-Counter-Sources", "")
	}
	fields := parseFields(d.Header)
	// A total that has sources of its own changes at each stream, so it is compared by its ID alone.
	_, hasSources := fields["Nats-Counter-Sources"]
	identity := Identity{ID: fields["Nats-Msg-Id"], Payload: d.Payload, Copied: !s.Config.AllowMsgCounter || !hasSources}
	origin := s.taking(d)
	if d.Subject != "" && s.original(now, identity) == 0 {
		m := Message{Seq: s.next(), Time: now, Subject: s.rename(d.Subject), Header: d.Header, Payload: d.Payload}
		if err := s.checkCopy(m, fields); err != nil {
			return err
		}
		if err := s.countFrom(origin, relayed || hasSources, &m, fields, s.Messages); err != nil {
			return err
		}
		s.remember(now, identity, m.Seq)
		s.keep(m, fields)
	}
	if s.Sourced == nil {
		s.Sourced = map[string]Copied{}
	}
	s.Sourced[source], s.followed[source] = Copied{incarnation, seq}, origin
	return nil
}

// AckCopied acknowledges everything up to seq, because another stream has stored it. Undelivered messages count as delivered.
func (c *Consumer) AckCopied(seq uint64) {
	seq = min(seq, c.stream.Last)
	var done []uint64
	for ; len(c.Pending) > 0 && c.Pending[0].Seq <= seq; c.Pending = c.Pending[1:] {
		c.Floor.Consumer, done = max(c.Floor.Consumer, c.Pending[0].First), append(done, c.Pending[0].Seq)
	}
	c.Floor.Stream = max(c.Floor.Stream, min(seq, c.Delivered.Stream))
	undelivered := c.undelivered()
	if limit := c.stream.CopiedLimit; limit > 0 && len(undelivered) >= limit {
		seq = min(seq, undelivered[limit-1])
	}
	for _, next := range undelivered {
		if next <= seq {
			c.Delivered, done = Position{c.Delivered.Consumer + 1, next}, append(done, next)
		}
	}
	c.chosen = slices.DeleteFunc(c.chosen, func(chosen uint64) bool { return chosen <= seq })
	c.cursor = max(c.cursor, seq+1)
	if len(c.Pending) == 0 {
		c.Floor = c.Delivered
	}
	for _, acked := range done {
		c.acked(acked)
	}
}

// AckDelivery is Ack with the consumer sequence. With the ack policy flow_control, an answer to a delivery below
// the ack floor is stale and changes nothing.
func (c *Consumer) AckDelivery(seq, consumerSeq uint64) (answered bool) {
	if c.Config.AckPolicy == jsapi.AckFlowControl && consumerSeq <= c.Floor.Consumer {
		return c.handedOut(seq)
	}
	c.confirmWhile(func(d Position) bool { return d.Consumer <= consumerSeq })
	return c.Ack(seq)
}

package shadow

import (
	"cmp"
	"fmt"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/spec/oracle"
)

func (s *Shadow) forget(name string) {
	for id, known := range s.names { // order-free: names are unique
		if known == name {
			delete(s.names, id)
		}
	}
}

// putConsumer creates or changes a consumer, by the rules that the state machine has for the two.
func (s *Shadow) putConsumer(c command.PutConsumerArgs) (lost string) {
	config, err := jsapi.ParseConsumerConfig(c.Config)
	if err != nil {
		return err.Error()
	}
	if c.Gradual {
		return "a consumer is updated gradually"
	}
	name := c.Name
	existing := s.stream.Consumer(name)
	if c.Action == command.Pause {
		if existing != nil {
			until := int64(0)
			if config.PauseUntil != nil {
				until = int64(*config.PauseUntil)
			}
			existing.Pause(s.clock, until)
		}
		return ""
	}
	switch {
	case c.Keeps && existing == nil && len(c.Kept) > 0:
	case c.Keeps && existing != nil && !config.StillKeeps(c.Kept, existing.Config):
	case existing == nil && (c.Action == command.UpdateOnly || s.full(c, config) || s.stream.CheckConsumer(name, config) != nil):
	case existing == nil:
		s.stream.AddConsumer(name, config.WithPause(nil))
		if config.PauseUntil != nil {
			s.stream.Consumer(name).Pause(s.clock, int64(*config.PauseUntil))
		}
		s.lastID++
		s.names[s.lastID] = name
	case c.Action == command.Refilter && config.Refilters(existing.Config):
		successor := s.stream.ReplaceConsumer(existing, config.WithPause(nil))
		if until := existing.Config.PauseUntil; until != nil {
			successor.Pause(s.clock, int64(*until))
		}
		s.forget(name)
		s.lastID++
		s.names[s.lastID] = name
	default:
		config = config.WithPause(existing.Config.PauseUntil)
		if c.Action != command.CreateOnly && !existing.Config.Equal(config) && s.stream.CheckConsumer(name, config) == nil &&
			config.CheckUpdate(existing.Config) == nil {
			existing.UpdateConfig(config)
		}
	}
	return ""
}

// seekConsumer moves a consumer to where its leader has served it.
func (s *Shadow) seekConsumer(c command.SeekConsumerArgs) (lost string) {
	to, err := consumer.ParseProgress(c.Progress)
	if err != nil {
		return err.Error()
	}
	if of := s.stream.Consumer(c.Name); of != nil {
		if c.KeepsSelection {
			to.Selected = of.InitialValues(to.Delivered.Stream, to.Next)
		}
		of.Seek(oracle.Position{Consumer: to.Delivered.Consumer, Stream: to.Delivered.Stream}, to.Selected, to.Next)
	}
	return ""
}

// full reports whether the stream, or its account, may have no further consumer.
func (s *Shadow) full(c command.PutConsumerArgs, config *jsapi.ConsumerConfig) bool {
	counted := 0
	for _, other := range s.stream.Consumers {
		if !other.Config.Direct && !other.Config.Sourcing {
			counted++
		}
	}
	alike, limit := len(s.stream.Consumers), int(c.AccountMax)
	if s.stream.Version.Has(rules.SourcingConsumersCountApart) {
		alike = counted
		if config.Direct || config.Sourcing {
			alike = len(s.stream.Consumers) - counted
			if !s.stream.Version.Has(rules.CopiesMeetAccountLimit) {
				limit = max(limit, jsapi.ConsumersDefaultMax)
			}
		}
	}
	if c.Tier != 0 {
		alike = 0
		for _, other := range s.stream.Consumers {
			replicas := min(cmp.Or(other.Config.Replicas, s.stream.Config.Replicas), s.stream.Config.Replicas)
			if !other.Config.Direct && !other.Config.Sourcing && replicas == int(c.Tier) {
				alike++
			}
		}
	}
	if c.AccountMax > 0 && alike >= limit {
		return true
	}
	most := s.stream.Config.MaxConsumers
	return most > 0 && !config.Direct && !config.Sourcing && counted >= most
}

// consumer carries out a command about one consumer, if that is still there.
func (s *Shadow) consumer(c *command.Command) (lost string) {
	of := s.stream.Consumer(s.names[c.Consumer])
	if of == nil || c.Repeated && of.IgnoresRepeat(c.StreamSeq, c.Deliveries) {
		return ""
	}
	answersOneMessage := c.Kind == command.Term || c.Kind == command.Nak || c.Kind == command.Progress
	if answersOneMessage && of.Config.AckPolicy == jsapi.AckFlowControl {
		return "a client answers a consumer that is acknowledged by flow control"
	}

	switch c.Kind {
	case command.Deliver:
		handoffs, _ := of.Deliver(s.clock, int(min(c.Count, 1024)), c.MaxBytes)
		s.expected.handoffs = append(s.expected.handoffs, handoffs...)
	case command.Sent:
		of.Sent(s.clock, oracle.Position{Consumer: c.ConsumerSeq, Stream: c.StreamSeq}, c.Count)
	case command.DeadLetter:
		of.DeadLetter(s.clock, c.StreamSeq)
	case command.Term:
		of.Term(c.StreamSeq, string(c.Reason))
	case command.Ack:
		of.AckDelivery(c.StreamSeq, c.ConsumerSeq)
	case command.AckCopied:
		of.AckCopied(c.StreamSeq)
	case command.Nak:
		of.Nak(s.clock, c.StreamSeq, c.ConsumerSeq, c.Delay)
	case command.Progress:
		of.Progress(s.clock, c.StreamSeq)
	case command.Release:
		of.ReleaseDelivery(c.StreamSeq, c.ConsumerSeq, c.Deliveries)
	case command.Expedite:
		of.Expedite(s.clock, c.StreamSeq)
	case command.Reset:
		_, _ = of.Reset(c.StreamSeq)
	}
	of.Exceeded = nil
	return ""
}

// streamSummary and consumerSummary hold the numbers that are compared after every entry.
type (
	streamSummary struct {
		messages, bytes, first, last uint64
		consumers                    int
	}
	consumerSummary struct {
		deliveredConsumer, deliveredStream, floorConsumer, floorStream uint64
		ackPending, redelivered, unconfirmed                           int
		pending                                                        uint64
		deliverable                                                    bool
		lowestOwed, credit                                             uint64
	}
)

// compare says how the stream differs from what the oracle has, "" when it does not.
func (s *Shadow) compare(m *stream.Machine) string {
	o, state := s.stream, m.State()
	got := streamSummary{state.Msgs, state.Bytes, state.FirstSeq, state.LastSeq, state.Consumers - m.Locals().Unrecorded()}
	want := streamSummary{uint64(len(o.Messages)), o.Bytes(), o.First, o.Last, len(o.Consumers)}
	if got != want {
		return differ("the stream has", got, want)
	}
	if m.SequenceFloor() != o.Floor {
		return differ("the floor of the sequences is", m.SequenceFloor(), o.Floor)
	}
	for i := range o.Messages {
		msg := &o.Messages[i]
		if has, ok := m.Get(msg.Seq); !ok || has.Time != msg.Time || has.Subject != msg.Subject || has.Size != len(msg.Header)+len(msg.Payload) {
			return differ(fmt.Sprintf("message %d is", msg.Seq), fmt.Sprint(has), fmt.Sprint(msg.Time, msg.Subject, len(msg.Header)+len(msg.Payload)))
		}
	}
	if due := o.Deadline(); due != 0 && (m.Deadline() == 0 || m.Deadline() > due) {
		return differ("the next deadline is", m.Deadline(), due)
	}
	if m.ScheduleDeadline() != o.NextDue() {
		return differ("the next schedule is due at", m.ScheduleDeadline(), o.NextDue())
	}
	for _, c := range o.Consumers {
		has := m.ReplicatedConsumer(c.Name)
		if has == nil {
			return "consumer " + c.Name + " is not there"
		}
		got := consumerSummary{has.Delivered().Consumer, has.Delivered().Stream, has.AckFloor().Consumer, has.AckFloor().Stream,
			has.NumAckPending(), has.NumRedelivered(), has.NumUnconfirmed(), has.NumPending(), m.Deliverable(has.ID()).Any(), has.LowestOwed(),
			has.Credit()}
		want := consumerSummary{c.Delivered.Consumer, c.Delivered.Stream, c.Floor.Consumer, c.Floor.Stream,
			len(c.Pending), c.NumRedelivered(), len(c.Unconfirmed), c.NumPending(), c.Deliverable(), c.LowestOwed(), c.Credit()}
		if got != want {
			return differ("consumer "+c.Name+" has", got, want)
		}
		for _, p := range c.Pending {
			if has.Outstanding(p.Seq, p.Deliveries) != (p.Failed == "") || has.Reserved(p.Seq) != (p.Reserved && p.Failed == "") {
				return fmt.Sprintf("consumer %s differs in the pending message that the oracle has as %+v", c.Name, p)
			}
		}
	}
	return s.compareWindow(m)
}

// earlierIDs is how many message IDs are compared beyond one for each command of the entry. Each costs a hash.
const earlierIDs = 12

// compareWindow says how the duplicate window differs. An ID that is forgotten too early would otherwise show only if a client happened to
// repeat it in time.
func (s *Shadow) compareWindow(m *stream.Machine) string {
	messages, seqs := s.stream.NewestIDs(int(s.expected.ordinal) + earlierIDs)
	for i, repeated := range messages {
		hdr := header.Append(nil, header.MsgID, repeated.ID)
		if seq := m.Original(hdr, []byte(repeated.Payload), s.stream.Clock); seq != seqs[i] {
			return differ(fmt.Sprintf("the message ID %q belongs to sequence", repeated.ID), seq, seqs[i])
		}
	}
	return ""
}

func differ(what string, got, want any) string {
	return fmt.Sprintf("%s %+v, the oracle has %+v", what, got, want)
}

// Package shadow replays the log of a real stream on the oracle and compares the two after each entry.
//
// It finds state machine bugs with the commands that clients and servers really send, in the order and timing that faults produce. A Shadow
// stops checking when it meets something that the oracle does not model: see Shadow.Lost.
//
// The comparison covers the sizes of headers and payloads but not their bytes, and only the newest message IDs. It leaves out republished
// messages, the redelivery time of each message, and the answers to deletions, resets and fast batches.
package shadow

import (
	"cmp"
	"fmt"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/spec/oracle"
)

// messagesMax is the stream size at which the oracle's full scans become too slow.
const messagesMax = 2000

// Shadow is the oracle's stream beside a real one.
type Shadow struct {
	stream  *oracle.Stream
	version uint64 // of the configuration
	clock   int64
	applied uint64
	// names are the consumers by their incarnations, lastID is the newest of these.
	names  map[uint64]string
	lastID uint64
	lost   string
	scale  consumer.Scale

	expected expected
}

// New returns the shadow of a stream that has applied nothing but empty entries, up to the index.
func New(m *stream.Machine) *Shadow {
	config := *m.Config() // a fault of the machine's memory must not reach the oracle
	s := &Shadow{
		stream: oracle.New(&config), version: m.ConfigVersion(), applied: m.Applied(), names: map[uint64]string{},
	}
	s.stream.Version = m.Version()
	if state := m.State(); state.Msgs > 0 || m.LastTime() != 0 {
		s.lost = "it has a past"
	} else if m.Config().Restoring() && !m.Version().Has(rules.RestoreKeepsSchedules) {
		s.lost = "it is restored by earlier rules"
	}
	if s.scale = m.Scale(); s.scale > 0 {
		s.stream.AgedLimit, s.stream.TimeoutLimit = s.scale.Of(stream.ExpireMax), s.scale.Of(consumer.TickMax)
		s.stream.CopiedLimit = s.scale.Of(consumer.CopiedMax)
		s.stream.InputLimit, _ = stream.OnceBounds(s.scale)
	}
	return s
}

// Applied is the index of the last entry.
func (s *Shadow) Applied() uint64 { return s.applied }

// Lost returns why the shadow stopped following its stream, or "" if it has not.
func (s *Shadow) Lost() string { return s.lost }

// Apply carries out the next entry, which the stream has just applied with the given effects. The error says how the two differ.
func (s *Shadow) Apply(entry []byte, m *stream.Machine, effects []effect.Effect) error {
	s.applied++
	if s.lost != "" || len(entry) == 0 {
		return nil
	}
	batch, err := command.Read(entry)
	if err != nil {
		return err
	}
	s.stream.BeginEntry(batch.Time())
	s.clock, s.stream.Waited = s.stream.Clock, batch.Waited()
	var last command.Command
	s.expected.reset(s.stream)
	for c := (command.Command{}); batch.Next(&c); {
		last = c
		s.expected.ordinal = int32(batch.Ordinal())
		if s.lost = s.dividedWork(&c); s.lost != "" {
			return nil
		}
		if s.lost = s.carryOut(&c); s.lost != "" {
			return nil
		}
		if len(s.stream.Messages) > messagesMax {
			s.lost = "it has many messages"
			return nil
		}
	}
	s.stream.Republished, s.stream.Waited = nil, 0
	if diff := cmp.Or(s.compare(m), s.compareEffects(m, effects)); diff != "" {
		return fmt.Errorf("after entry %d, which ends with %s: %s", s.applied, last.Describe(s.expected.ordinal), diff)
	}
	return nil
}

// carryOut applies a command to the oracle. It returns the reason if the oracle cannot, or "".
func (s *Shadow) carryOut(c *command.Command) (lost string) {
	o, now := s.stream, s.clock
	switch c.Kind {
	case command.Publish:
		ack, err := o.Publish(now, string(c.Subject), string(c.Header), string(c.Payload))
		s.expected.result(effect.Effect{Seq: ack.Seq, Duplicate: ack.Duplicate, Err: err})
	case command.PublishBatch:
		var drafts []oracle.Draft
		members := c.Members()
		for subject, header, payload, ok := members.Next(); ok; subject, header, payload, ok = members.Next() {
			drafts = append(drafts, oracle.Draft{Subject: string(subject), Header: string(header), Payload: string(payload)})
		}
		ack, err := o.PublishBatch(now, drafts)
		s.expected.result(effect.Effect{Seq: ack.Seq, Duplicate: ack.Duplicate, Count: uint64(len(drafts)), Err: err})
	case command.PublishFast:
		o.PublishFast(now, c.Fast, oracle.Draft{Subject: string(c.Subject), Header: string(c.Header), Payload: string(c.Payload)})
	case command.Tick, command.TickToFailure:
		o.TickUpTo(now, c.Kind == command.TickToFailure, c.Count, c.Span, c.Due)
	case command.Purge:
		c := c.Args.(command.PurgeArgs)
		spared := o.SparedObject(c.Filter, c.Below, c.Keep)
		purged, err := o.Purge(c.Filter, c.Below, c.Keep)
		s.expected.result(effect.Effect{Seq: spared, Count: purged, Err: err})
	case command.DeleteMsg:
		c := c.Args.(command.DeleteMsgArgs)
		remove := o.Erase
		if c.NoErase {
			remove = o.Delete
		}
		s.expected.result(effect.Effect{Count: 1, Err: remove(c.Seq)})
	case command.EraseRemoved:
		s.expected.result(effect.Effect{Seq: s.applied, Err: o.EraseRemoved()})
	case command.PutStream:
		return s.update(c.Args.(command.PutStreamArgs))
	case command.Follow, command.Copy, command.FollowSource, command.CopySource:
		s.copy(c)
	case command.Fire:
		if len(c.Subject) == 0 && len(c.Header) == 0 {
			return "a schedule is never due again"
		}
		_ = o.Fire(now, oracle.Message{Seq: c.StreamSeq, Due: c.Due}, draftOf(c))
	case command.PutConsumer:
		return s.putConsumer(c.Args.(command.PutConsumerArgs))
	case command.SeekConsumer:
		return s.seekConsumer(c.Args.(command.SeekConsumerArgs))
	case command.DeleteConsumer:
		c := c.Args.(command.DeleteConsumerArgs)
		name := c.Name
		if c.ID == 0 || s.names[c.ID] == name {
			o.DeleteConsumer(name)
			s.forget(name)
		}
	case command.RetryDeadLetter:
		_ = o.RetryDeadLetter(now, c.StreamSeq, c.Due, draftOf(c))
	case command.PutLineage:
		if c := c.Args.(command.PutLineageArgs); !c.Archived {
			o.PutLineage(c.Source, c.Incarnation, string(stream.ParseLineage(c.Lineage)))
		}
	case command.BeginEpoch, command.ConfirmDeparture: // only copies can tell
	case command.RestoreInputs: // no write can name them before the restore has ended, and the shadow with it
	case command.SkipSequences:
		o.SkipSequences(c.Args.(command.SkipSequencesArgs).Floor)
	case command.Forwarded: // it only names senders
	case command.SetClockBack:
		o.SetClockBack(int64(c.Args.(command.SetClockBackArgs).By))
	case command.RaiseVersion:
		o.Version = max(o.Version, c.Args.(command.RaiseVersionArgs).To)
	case command.RestoreConsumer, command.RestoreFinished, command.MQTT, command.MQTTControl:
		return "the oracle does not know the command"
	default:
		return s.consumer(c)
	}
	return ""
}

func draftOf(c *command.Command) oracle.Draft {
	return oracle.Draft{Subject: string(c.Subject), Header: string(c.Header), Payload: string(c.Payload)}
}

// update gives the stream a new configuration.
func (s *Shadow) update(c command.PutStreamArgs) (lost string) {
	if c.Version <= s.version {
		return ""
	}
	if s.stream.Config.Restoring() {
		return "its restore has ended"
	}
	config, err := jsapi.ParseStreamConfig(c.Config)
	if err != nil {
		return err.Error()
	}
	s.version = c.Version
	s.stream.Update(config)
	return ""
}

// copy copies a message of another stream or of an archive, or begins to copy.
func (s *Shadow) copy(c *command.Command) {
	o := s.stream
	switch c.Kind {
	case command.Follow:
		c := c.Args.(command.FollowArgs)
		follow := o.Follow
		if c.Continues {
			follow = o.FollowRestored
		}
		_ = follow(c.Incarnation, c.Previous, c.After)
	case command.Copy:
		m := oracle.Message{Seq: c.Origin.Seq, Time: c.Origin.Time, Subject: string(c.Subject), Header: string(c.Header), Payload: string(c.Payload)}
		if o.Config.Restoring() {
			_ = o.Restore(c.Origin.After, m)
		} else {
			_ = o.Copy(c.Origin.Incarnation, c.Origin.After, m)
		}
	case command.FollowSource:
		c := c.Args.(command.FollowSourceArgs)
		_ = o.FollowSource(c.Source, c.Incarnation, c.Previous, c.After)
	case command.CopySource:
		_ = o.CopySource(s.clock, oracle.SourceMessage{
			Draft: draftOf(c), Source: string(c.Origin.Source), Incarnation: c.Origin.Incarnation, From: c.Origin.After, Seq: c.Origin.Seq,
			Time: c.Origin.Time,
		})
	}
}

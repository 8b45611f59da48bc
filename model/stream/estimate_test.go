package stream

import (
	"bytes"
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
)

// proposals collects commands that are not applied yet.
type proposals []command.Command

func (p *proposals) Propose(c *command.Command, _ func(*effect.Effect)) { *p = append(*p, *c) }
func (p *proposals) EndEntry()                                          {}

// The first answer names the last message with the consumer sequence of the first. The second is proposed before it is applied.
func TestContradictoryFlowControlAcksAreDivided(t *testing.T) {
	const messages = 4 * SliceDefault
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s"}
	m := New(Options{Config: config.Clone()})
	apply := func(c command.Command) {
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &c), &effect.List{})
	}
	flow := jsapi.ConsumerConfig{Name: "c", AckPolicy: jsapi.AckFlowControl}
	apply(command.PutConsumerArgs{Name: "c", Config: flow.AppendJSON(nil)}.Command())
	state := m.ConsumerByName("c")
	for range messages {
		apply(command.Command{Kind: command.Publish, Subject: []byte("s")})
		apply(command.Command{Kind: command.Deliver, Consumer: state.ID(), Count: 1})
	}
	var proposed proposals
	for _, consumerSeq := range []uint64{1, messages} {
		ack := &command.Command{Kind: command.Ack, Consumer: state.ID(), StreamSeq: messages, ConsumerSeq: consumerSeq}
		m.Estimator().DivideAck(1, ack, &proposed)
		proposed.Propose(ack, nil)
	}
	left := messages
	for _, c := range proposed {
		if apply(c); left-state.NumAckPending() > SliceDefault+1 {
			t.Fatalf("one command settles %d messages", left-state.NumAckPending())
		}
		left = state.NumAckPending()
	}
	if left > 0 {
		t.Errorf("%d messages are left", left)
	}
}

func TestBatchAroundItsBoundOnConsumers(t *testing.T) {
	const consumers = 128
	config := unlimited()
	config.Name, config.Subjects, config.AllowRollup = "S", []string{"s"}, true
	m := New(Options{Config: config.Clone()})
	entry := command.AppendHeader(nil, 1, 0)
	for i := range consumers {
		c := jsapi.ConsumerConfig{Name: fmt.Sprint("c", i)}
		entry = command.Append(entry, new(command.PutConsumerArgs{Name: c.Name, Config: c.AppendJSON(nil)}.Command()))
	}
	for range 3 {
		entry = command.Append(entry, &command.Command{Kind: command.Publish, Subject: []byte("s")})
	}
	m.Apply(1, entry, &effect.List{})
	rollup := command.AppendMember(nil, []byte("s"), []byte("NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"), nil)
	const most = batchVisitsMax / (consumers + 3*removalVisits - memberVisits)
	for extra, want := range []bool{true, false} {
		c := command.Command{Atomic: command.Atomic{Members: bytes.Repeat(rollup, most+extra)}}
		if got := m.Estimator().EstimateBatch(c.Members()).Fits; got != want {
			t.Errorf("a batch with %d rollups beyond the bound fits: %t", extra, got)
		}
	}
}

// TTLs that are far apart expire a few pages at a time, and ever more Ticks are proposed together until none is left.
func TestTicksMultiplyWhileExpiryIsBehind(t *testing.T) {
	const pages, ttl = 3 * ticksMax, "NATS/1.0\r\nNats-TTL: 1\r\n\r\n"
	config := unlimited()
	config.Name, config.Subjects, config.AllowMsgTTL = "S", []string{"s"}, true
	m := New(Options{Config: config.Clone(), Slice: 2})
	apply := func(now int64, c command.Command) {
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, now, 0), &c), &effect.List{})
	}
	for range pages {
		apply(1, command.Command{Kind: command.Publish, Subject: []byte("s"), Header: []byte(ttl)})
		m.index.Skip(m.index.Last()+1024, 1)
	}
	for want := 1; m.Deadline() != 0; want = min(2*want, ticksMax) {
		tick, times := m.Estimator().NextTick(command.Tick, 2e9)
		if times != want || times > 1 && !m.Estimator().StartsEntry(tick.Kind, nil, nil) {
			t.Fatalf("%d Ticks are proposed, want %d in entries of their own", times, want)
		}
		for range times {
			before := m.index.Len()
			if apply(2e9, tick); m.index.Len() != max(before, 1)-1 || !m.preparer.sliceSpent() {
				t.Fatalf("a Tick leaves %d of %d messages, or does not end the slice", m.index.Len(), before)
			}
		}
	}
}

func TestBatchAroundItsBoundOnEvictions(t *testing.T) {
	const consumers, messages, most = 128, 300, batchTerminationsMax / 128
	for name, limit := range map[string]func(*jsapi.StreamConfig){
		"max_msgs": func(c *jsapi.StreamConfig) { c.MaxMsgs = messages },
		"max_bytes": func(c *jsapi.StreamConfig) {
			c.MaxBytes = messages * int64(New(Options{Config: c.Clone()}).Size(1, 0, 0))
		},
		"max_msgs_per_subject": func(c *jsapi.StreamConfig) { c.MaxMsgsPerSubject = messages },
	} {
		config := unlimited()
		config.Name, config.Subjects = "S", []string{"s"}
		limit(&config)
		m := New(Options{Config: config.Clone()})
		apply := func(times int, c func(i int) command.Command) {
			entry := command.AppendHeader(nil, 1, 0)
			for i := range times {
				entry = command.Append(entry, new(c(i)))
			}
			m.Apply(m.Applied()+1, entry, &effect.List{})
		}
		check := func(when string, count int, want bool) {
			c := command.Command{Atomic: command.Atomic{Members: bytes.Repeat(command.AppendMember(nil, []byte("s"), nil, nil), count)}}
			if e := m.Estimator().EstimateBatch(c.Members()); e.Fits != want || e.Evicts == want {
				t.Errorf("%s, %s: a batch of %d has the estimate %+v", name, when, count, e)
			}
		}
		apply(consumers, func(i int) command.Command {
			c := jsapi.ConsumerConfig{Name: fmt.Sprint("c", i), AckPolicy: jsapi.AckExplicit, MaxAckPending: -1}
			return command.PutConsumerArgs{Name: c.Name, Config: c.AppendJSON(nil)}.Command()
		})
		apply(messages, func(int) command.Command { return command.Command{Kind: command.Publish, Subject: []byte("s")} })
		check("before the deliveries", 1000, true)
		apply(consumers, func(i int) command.Command {
			return command.Command{Kind: command.Deliver, Consumer: uint64(i + 1), Count: messages}
		})
		check("at the bound", most, true)
		check("beyond the bound", most+1, false)
		check("beyond the stream", 1000, false)
		large := command.Command{Atomic: command.Atomic{Members: command.AppendMember(nil, []byte("s"), nil, make([]byte, max(config.MaxBytes-50, 0)))}}
		if e := m.Estimator().EstimateBatch(large.Members()); e.Evicts != (config.MaxBytes > 0) {
			t.Errorf("%s: a batch of one large message has the estimate %+v", name, e)
		}
		apply(consumers, func(i int) command.Command {
			return command.Command{Kind: command.Ack, Consumer: uint64(i + 1), StreamSeq: 2}
		})
		check("after acks", most+1, true)
	}
}

package specification

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/spec/soak"
)

func TestTheStateMachineFollowsTheSpecification(t *testing.T) {
	checkCases(t, soak.Cases(200, 5000), func(t *rapid.T) {
		g := newGenerator(t, "", features)
		s := g.stream
		s.DuplicateWindow = min(s.DuplicateWindow, cmp.Or(s.MaxAge, s.DuplicateWindow)) // A server allows no longer window.
		m := newMachine(g)

		for range 30 {
			r := g.request(g.now)
			if r.kind == ack {
				r.at = pick(g, m.delivered...)
			}
			m.compare(r)

			g.now += pick[Time](g, 0, 1, 2)
			m.passTime()
			m.compare(request{kind: info})
			for _, stored := range s.Messages {
				m.compare(request{kind: getSeq, at: stored.Seq})
			}
		}
	})
}

// machine drives the state machine of the server, beside the specification in generator.stream. A unit of Time is a second.
type machine struct {
	*generator
	real *stream.Machine
	// stored has the value of each sequence, as the disk would.
	stored    map[uint64]int
	delivered []int
	// lastPayload is that of the last stored message.
	lastPayload string
}

var serverLimits = jsapi.Limits{Clustered: true, Account: jsapi.Unlimited()}

func seconds(t Time) time.Duration { return time.Duration(t) * time.Second }

func newMachine(g *generator) *machine {
	s := g.stream
	config := &jsapi.StreamConfig{
		Name: "S", Subjects: []string{"a", "b", "c"}, Replicas: 3, MaxMsgs: int64(s.MaxMsgs), MaxMsgsPerSubject: int64(s.MaxMsgsPerSubject),
		MaxAge: seconds(s.MaxAge), DuplicateWindow: seconds(s.DuplicateWindow),
		AllowAtomic: true, AllowRollup: true, AllowMsgTTL: g.uses[ttls], AllowMsgCounter: g.uses[counters],
	}
	if s.DiscardNew {
		config.Discard = jsapi.DiscardNew
	}
	if s.WorkQueue {
		config.Retention = jsapi.WorkQueueRetention
	}
	if err := config.Normalize(&serverLimits, false); err != nil {
		g.t.Fatal(err)
	}
	return &machine{generator: g, real: stream.New(stream.Options{Name: "S", Config: config, Version: rules.Latest}), stored: map[uint64]int{}}
}

// compare gives a request to both, and allows only the differences that the specification names.
func (m *machine) compare(r request) {
	s, got := m.stream, m.serve(r)
	if len(r.drafts) > 1 && got.Result == Full && len(s.Messages)+len(r.drafts) > s.MaxMsgs {
		dependsOnMember := r.drafts[0].Subject == r.drafts[1].Subject || r.drafts[0].Rollup
		if dependsOnMember {
			return
		}
	}

	want := r.serve(s)
	if len(r.drafts) > 1 && want.Result == WrongSequence {
		// For a batch, the state machine looks at the condition on the stream first.
		if expected := r.drafts[0].ExpectLast; expected != nil && *expected != s.LastSeq {
			want.Seq = s.LastSeq
		}
	}
	if r.kind == consumerInfo {
		between := func(stored Message) bool {
			return s.Consumer.wants(stored) && (stored.Seq <= got.Seq) != (stored.Seq <= want.Seq)
		}
		if !slices.ContainsFunc(s.Messages, between) {
			return
		}
	}
	if got != want {
		m.t.Fatalf("at time %d, %+v\nthe state machine answers %+v\nthe specification answers %+v\nand then has %+v", m.now, r, got, want, s)
	}
}

// passTime lets both do all that the clock allows, although messages expire only sometimes. The state machine needs no step to forget IDs.
func (m *machine) passTime() {
	for _, original := range slices.Clone(m.stream.Remembered) {
		m.stream.ForgetID(m.now, original.ID)
	}
	if m.oneIn(3) {
		return
	}
	m.apply(command.Command{Kind: command.Tick})
	for _, stored := range slices.Clone(m.stream.Messages) {
		m.stream.Expire(m.now, stored.Seq)
	}
}

// apply applies a command as one log entry, and returns its result.
func (m *machine) apply(c command.Command) (result effect.Effect) {
	const epoch = 1_700_000_000
	entry := command.Append(command.AppendHeader(nil, int64(seconds(epoch+m.now)), 0), &c)
	for !m.real.PrepareEntry(entry) {
		m.real.Work()
	}
	var out effect.List
	m.real.Apply(m.real.Applied()+1, entry, &out)

	for _, e := range out.Effects {
		switch e.Kind {
		case effect.Store:
			m.stored[e.Seq] = m.number(string(header.Get(e.Header, "Value")))
			m.lastPayload = string(e.Payload)
		case effect.Handoff:
			m.delivered = append(m.delivered, int(e.Seq))
		case effect.Result:
			result = e
		}
	}
	return result
}

func (m *machine) number(text string) int {
	n, err := strconv.Atoi(cmp.Or(text, "0"))
	if err != nil {
		m.t.Fatal(err)
	}
	return n
}

func (m *machine) showing(meta stream.Meta, found bool) (a answer) {
	if found {
		a.Seq, a.value = int(meta.Seq), m.stored[meta.Seq]
	}
	return a
}

func (m *machine) serve(r request) (a answer) {
	switch r.kind {
	case publish:
		a.PubAck = m.publish(r.drafts)
	case getLast:
		a = m.showing(m.real.LastBySubject(r.filter))
	case getSeq:
		a = m.showing(m.real.Get(uint64(r.at)))
	case info:
		state := m.real.State()
		a.first, a.Seq, a.count = int(state.FirstSeq), int(state.LastSeq), int(state.Msgs)
		if a.first == 1 && a.Seq == 0 {
			a.first = 0 // A new stream begins at 1 once it has been purged.
		}
	case purge:
		a.count = int(m.apply(command.PurgeArgs{Filter: r.filter, Keep: uint64(r.keep)}.Command()).Count)
	case deleteMsg:
		a.refused = m.apply(command.DeleteMsgArgs{Seq: uint64(r.at)}.Command()).Err != nil
	case create:
		a.refused = m.createConsumer(r) != nil
	case deliver, watch:
		before := len(m.delivered)
		m.apply(command.Command{Kind: command.Deliver, Consumer: m.real.ConsumerByName("c").ID(), Token: 1, Count: 1})
		if len(m.delivered) > before {
			a = m.showing(m.real.Get(uint64(m.delivered[before])))
		}
	case ack:
		c := command.Command{Kind: command.Ack, Consumer: m.real.ConsumerByName("c").ID(), StreamSeq: uint64(r.at), Deliveries: 1}
		c.ConsumerSeq = uint64(slices.Index(m.delivered, r.at) + 1)
		a.refused = !m.apply(c).Confirm
	case consumerInfo:
		state, _ := m.real.ConsumerInfo("c")
		a.Seq = int(state.AckFloor.Stream)
	}
	return a
}

func (m *machine) createConsumer(r request) *jsapi.Error {
	policies := map[DeliverPolicy]jsapi.DeliverPolicy{
		DeliverAll: jsapi.DeliverAll, DeliverNew: jsapi.DeliverNew, DeliverLastPerSubject: jsapi.DeliverLastPerSubject,
	}
	config := &jsapi.ConsumerConfig{
		Durable: "c", FilterSubject: r.filter, DeliverPolicy: policies[r.policy], AckPolicy: jsapi.AckExplicit, AckWait: time.Hour,
	}
	if err := config.Normalize(m.real.Config(), &serverLimits, false); err != nil {
		return err
	}
	return m.apply(command.PutConsumerArgs{Name: "c", Config: config.AppendJSON(nil)}.Command()).Err
}

func (m *machine) publish(drafts []Draft) (ack PubAck) {
	c := command.Command{Kind: command.Publish, Subject: []byte(drafts[0].Subject), Header: headerOf(drafts[0])}
	if len(drafts) > 1 {
		c = command.Command{Kind: command.PublishBatch, Atomic: command.Atomic{ID: []byte("batch")}}
		for _, d := range drafts {
			c.Atomic.Members = command.AppendMember(c.Atomic.Members, []byte(d.Subject), headerOf(d), nil)
		}
	}

	switch result := m.apply(c); {
	case result.Duplicate:
		return PubAck{Result: Duplicate, Seq: int(result.Seq)}
	case result.Err == nil && len(drafts) > 1:
		total := strings.TrimSuffix(strings.TrimPrefix(m.lastPayload, `{"val":"`), `"}`)
		return PubAck{Result: Stored, Seq: int(result.Seq), Total: m.number(total)}
	case result.Err == nil:
		return PubAck{Result: Stored, Seq: int(result.Seq), Total: m.number(result.Total)}
	case int(result.Err.ErrCode) == refusalCodes[Full]:
		return PubAck{Result: Full}
	case int(result.Err.ErrCode) == refusalCodes[OtherSubject]:
		return PubAck{Result: OtherSubject}
	case int(result.Err.ErrCode) == refusalCodes[DuplicateInBatch]:
		return PubAck{Result: DuplicateInBatch}
	default:
		if _, err := fmt.Sscanf(result.Err.Description, "wrong last sequence: %d", &ack.Seq); err != nil {
			m.t.Fatalf("the state machine refuses %+v: %v", drafts, result.Err)
		}
		return PubAck{Result: WrongSequence, Seq: ack.Seq}
	}
}

// headerOf puts the value into the header too, because counters and delete markers have no payload of their own.
func headerOf(d Draft) []byte {
	text := fmt.Appendf(nil, "NATS/1.0\r\nValue: %d\r\n", d.Value)
	put := func(present bool, name string, value any) {
		if present {
			text = fmt.Appendf(text, "%s: %v\r\n", name, value)
		}
	}
	put(d.ID != "", "Nats-Msg-Id", d.ID)
	// Each write of an input stems from another delivery.
	put(d.Input != "", "Weir-Once", fmt.Sprintf("$JS.ACK.IN.worker.%d.%s.%[1]d.1700000000000000000.0", d.Value, d.Input))
	put(d.TTL != 0, "Nats-TTL", d.TTL)
	put(d.Incr != 0, "Nats-Incr", d.Incr)
	put(d.Rollup, "Nats-Rollup", "sub")
	put(d.DeletesKey, "KV-Operation", "DEL")
	if d.ExpectLast != nil {
		put(true, "Nats-Expected-Last-Sequence", *d.ExpectLast)
	}
	if d.ExpectOnSubject != nil {
		put(true, "Nats-Expected-Last-Subject-Sequence", *d.ExpectOnSubject)
	}
	return append(text, "\r\n"...)
}

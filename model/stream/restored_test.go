package stream

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
)

// TestRestoredMachineGoesOnLikeTheOriginal checks that a machine restored from a checkpoint at any point produces the same effects and
// state as one that applied the whole log. It fails if any state is missing from the checkpoint.
func TestRestoredMachineGoesOnLikeTheOriginal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newRestoredRun(t)
		t.Repeat(map[string]func(*rapid.T){
			"publish": r.publish, "publish 2": r.publish, "deliver": r.deliver, "deliver 2": r.deliver, "answer": r.answer, "answer 2": r.answer,
			"consumer": r.putConsumer, "reset": r.reset, "update": r.update, "remove": r.remove, "pass": r.pass,
			"checkpoint": func(*rapid.T) { r.restore() },
		})
	})
}

// restoredMax bounds the machines that are compared with the original at a time.
const restoredMax = 3

type restoredRun struct {
	t       *rapid.T
	m       *Machine
	others  []*Machine
	now     int64
	version uint64
	handed  []command.Command // the newest deliveries
}

func newRestoredRun(t *rapid.T) *restoredRun {
	config := drawConfig(t)
	config.Sealed, config.DenyPurge, config.DenyDelete = false, false, false
	return &restoredRun{t: t, m: New(options(&config)), now: 1}
}

// restore adds a machine made from the sections of the original.
func (r *restoredRun) restore() {
	restored := New(options(r.m.config))
	for _, id := range r.m.Sections(nil) {
		data, _ := r.m.AppendSection(nil, id)
		if err := restored.RestoreSection(id, data); err != nil {
			r.t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil {
		r.t.Fatal(err)
	}
	r.others = append(r.others, restored)
	if len(r.others) > restoredMax {
		r.others = r.others[1:]
	}
}

// apply applies one entry to all machines and compares their effects and states.
func (r *restoredRun) apply(commands ...command.Command) {
	entry := command.AppendHeader(nil, r.now, 7)
	for i := range commands {
		entry = command.Append(entry, &commands[i])
	}
	index := r.m.Applied() + 1
	var want effect.List
	r.m.Apply(index, entry, &want)
	for _, m := range r.others {
		var got effect.List
		m.Apply(index, entry, &got)
		if !reflect.DeepEqual(got.Effects, want.Effects) {
			r.t.Fatalf("%s: a restored machine answers\n%s, the original\n%s", commands[0].Describe(0), show(got.Effects), show(want.Effects))
		}
		if m.Digest() != r.m.Digest() || m.Deadline() != r.m.Deadline() {
			r.t.Fatalf("%s: a restored machine has digest %x and waits until %d, the original %x and %d", commands[0].Describe(0),
				m.Digest(), m.Deadline(), r.m.Digest(), r.m.Deadline())
		}
		r.compareConsumers(m)
	}
	for _, e := range want.Effects {
		if e.Kind == effect.Handoff {
			r.handed = append(r.handed, command.Command{Consumer: e.Consumer, StreamSeq: e.Seq, ConsumerSeq: e.ConsumerSeq, Deliveries: e.Deliveries})
		}
	}
	r.handed = r.handed[max(0, len(r.handed)-12):]
}

// compareConsumers compares the consumers byte for byte: their digest may overlook something.
func (r *restoredRun) compareConsumers(m *Machine) {
	for _, id := range r.m.Sections(nil) {
		if section.Kind(id) != section.Consumer {
			continue
		}
		want, _ := r.m.AppendSection(nil, id)
		if got, _ := m.AppendSection(nil, id); !slices.Equal(got, want) {
			r.t.Fatalf("consumer %d differs on a restored machine", section.Chunk(id))
		}
	}
}

func (r *restoredRun) publish(t *rapid.T) {
	var commands []command.Command
	for range rapid.IntRange(1, 4).Draw(t, "messages") {
		c := command.Command{Kind: command.Publish, Subject: []byte(rapid.SampledFrom(testSubjects).Draw(t, "subject")), Payload: []byte("x")}
		switch rapid.IntRange(0, 9).Draw(t, "header") {
		case 0:
			c.Header = header.Append(nil, header.MsgID, rapid.SampledFrom([]string{"x", "y", "z"}).Draw(t, "id"))
		case 1:
			c.Header = header.Append(nil, header.Rollup, rapid.SampledFrom([]string{"sub", "all"}).Draw(t, "rollup"))
		}
		commands = append(commands, c)
	}
	r.apply(commands...)
}

func (r *restoredRun) putConsumer(t *rapid.T) {
	name := rapid.SampledFrom([]string{"c1", "c2", "c3"}).Draw(t, "name")
	if rapid.IntRange(0, 9).Draw(t, "delete") == 0 {
		r.apply(command.DeleteConsumerArgs{Name: name}.Command())
		return
	}
	config := jsapi.ConsumerConfig{Durable: name, Name: name, AckWait: time.Second,
		MaxDeliver:    rapid.SampledFrom([]int{-1, 1, 2}).Draw(t, "max_deliver"),
		MaxAckPending: rapid.SampledFrom([]int{2, 100}).Draw(t, "max_ack_pending"),
	}
	config.FilterSubjects = rapid.SampledFrom([][]string{nil, {"a.*"}, {"a.>", "b"}, {"*.1"}}).Draw(t, "filters")
	if rapid.Bool().Draw(t, "backoff") && config.MaxDeliver != 1 {
		config.BackOff = []time.Duration{time.Second, time.Minute}
	}
	if state := r.m.ConsumerByName(name); state != nil {
		old := state.Config()
		config.DeliverPolicy, config.AckPolicy, config.OptStartSeq, config.OptStartTime = old.DeliverPolicy, old.AckPolicy, old.OptStartSeq, old.OptStartTime
	} else {
		r.drawStart(t, &config)
	}
	r.apply(command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)}.Command())
}

func (r *restoredRun) drawStart(t *rapid.T, config *jsapi.ConsumerConfig) {
	config.AckPolicy = rapid.SampledFrom([]jsapi.AckPolicy{jsapi.AckExplicit, jsapi.AckAll, jsapi.AckNone}).Draw(t, "acks")
	config.DeliverPolicy = rapid.SampledFrom([]jsapi.DeliverPolicy{jsapi.DeliverLastPerSubject, jsapi.DeliverLastPerSubject, jsapi.DeliverAll, jsapi.DeliverNew,
		jsapi.DeliverLast, jsapi.DeliverByStartSequence, jsapi.DeliverByStartTime}).Draw(t, "policy")
	switch config.DeliverPolicy {
	case jsapi.DeliverByStartSequence:
		config.OptStartSeq = max(1, r.m.index.Last()-min(r.m.index.Last(), 3))
	case jsapi.DeliverByStartTime:
		at := jsapi.Time(r.now - int64(time.Second))
		config.OptStartTime = &at
	}
}

// drawConsumer is the id of a consumer that exists, 0 without any.
func (r *restoredRun) drawConsumer(t *rapid.T) uint64 {
	states := r.m.Consumers()
	if len(states) == 0 {
		return 0
	}
	return rapid.SampledFrom(states).Draw(t, "consumer").ID()
}

func (r *restoredRun) deliver(t *rapid.T) {
	if id := r.drawConsumer(t); id != 0 {
		r.apply(command.Command{Kind: command.Deliver, Consumer: id, Token: 5, Count: rapid.Uint64Range(1, 5).Draw(t, "count")})
	}
}

// answer sends an Ack, Nak, Progress, Term or Release for a recent delivery.
func (r *restoredRun) answer(t *rapid.T) {
	if len(r.handed) == 0 {
		return
	}
	c := rapid.SampledFrom(r.handed).Draw(t, "delivery")
	c.Kind = rapid.SampledFrom([]command.Kind{command.Ack, command.Nak, command.Progress, command.Term, command.Release}).Draw(t, "answer")
	if c.Kind == command.Nak {
		c.Delay = rapid.SampledFrom([]int64{0, 1e9}).Draw(t, "delay")
	}
	r.apply(c)
}

func (r *restoredRun) reset(t *rapid.T) {
	if id := r.drawConsumer(t); id != 0 {
		seq := rapid.SampledFrom([]uint64{0, 0, 1, r.m.index.First(), r.m.index.Last()}).Draw(t, "seq")
		r.apply(command.Command{Kind: command.Reset, Consumer: id, StreamSeq: seq})
	}
}

func (r *restoredRun) update(t *rapid.T) {
	config := drawConfig(t)
	config.Storage, config.DenyPurge, config.DenyDelete = r.m.config.Storage, false, false
	config.Subjects = rapid.SampledFrom([][]string{config.Subjects, {"a.>"}, {">"}}).Draw(t, "subjects")
	if rapid.Bool().Draw(t, "one message per subject") {
		// Changed often, because it has caused bugs before.
		config.MaxMsgsPerSubject = []int64{1, -1}[r.version%2]
	}
	r.version++
	r.apply(command.PutStreamArgs{Version: r.version, Config: config.AppendJSON(nil)}.Command())
}

func (r *restoredRun) remove(t *rapid.T) {
	if rapid.Bool().Draw(t, "one") {
		r.apply(command.DeleteMsgArgs{Seq: rapid.Uint64Range(r.m.index.First(), r.m.index.Last()+1).Draw(t, "seq")}.Command())
		return
	}
	r.apply(command.PurgeArgs{
		Filter: rapid.SampledFrom([]string{"", "a.*", "b"}).Draw(t, "filter"), Keep: rapid.Uint64Range(0, 2).Draw(t, "keep"),
	}.Command())
}

// pass lets time go by and ticks.
func (r *restoredRun) pass(t *rapid.T) {
	r.now += rapid.SampledFrom([]int64{1, 1e8, 1e9, 30e9}).Draw(t, "time")
	r.apply(command.Command{Kind: command.Tick})
}

// show prints one effect per line.
func show(effects []effect.Effect) (text string) {
	for _, e := range effects {
		text += fmt.Sprintf("%+v\n", e)
	}
	return text
}

// TestResetAfterTheLimitPerSubjectChanged resets a last_per_subject consumer after the stream began, or ceased, to keep one message per
// subject. It does so on a replica that applied the whole log and on one restored from a checkpoint.
func TestResetAfterTheLimitPerSubjectChanged(t *testing.T) {
	for _, from := range []int64{1, -1} {
		t.Run(fmt.Sprint("from ", from), func(t *testing.T) {
			config := unlimited()
			config.Name, config.Subjects, config.MaxMsgsPerSubject = "S", []string{"a.>"}, from
			m := New(options(&config))
			apply := func(m *Machine, c command.Command) []effect.Effect {
				var out effect.List
				m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 10, 0), &c), &out)
				return out.Effects
			}
			for i := range 6 {
				apply(m, command.Command{Kind: command.Publish, Subject: fmt.Appendf(nil, "a.%d", i)})
			}
			put := jsapi.ConsumerConfig{Durable: "c", Name: "c", AckPolicy: jsapi.AckExplicit, AckWait: time.Second, MaxDeliver: -1,
				DeliverPolicy: jsapi.DeliverLastPerSubject, FilterSubject: "a.>"}
			apply(m, command.PutConsumerArgs{Name: "c", Config: put.AppendJSON(nil)}.Command())
			apply(m, command.Command{Kind: command.Deliver, Consumer: 1, Token: 1, Count: 2})
			config.MaxMsgsPerSubject = -from
			apply(m, command.PutStreamArgs{Version: 2, Config: config.AppendJSON(nil)}.Command())
			for i, machine := range []*Machine{m, copyOf(t, m)} {
				apply(machine, command.Command{Kind: command.Reset, Consumer: 1})
				var seqs []uint64
				for _, e := range apply(machine, command.Command{Kind: command.Deliver, Consumer: 1, Token: 2, Count: 100}) {
					if e.Kind == effect.Handoff {
						seqs = append(seqs, e.Seq)
					}
				}
				if !slices.Equal(seqs, []uint64{1, 2, 3, 4, 5, 6}) {
					t.Errorf("machine %d delivers %v after the reset", i, seqs)
				}
			}
		})
	}
}

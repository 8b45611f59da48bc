package stream

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/spec/gate"
)

// TestPreparedRemovalsLeaveConsumersTheSame applies random entries to a replica that prepares them and to one that does not. The
// consumers have pending messages in all phases, exhausted ones and selected ones.
func TestPreparedRemovalsLeaveConsumersTheSame(t *testing.T) {
	gate.Only(t, "compares many streams")

	comparePrepared(t, randomRemovalCommand)
}

// TestPreparedUpdatesLeaveConsumersTheSame does the same with frequent updates of everything that concerns pending messages.
func TestPreparedUpdatesLeaveConsumersTheSame(t *testing.T) {
	gate.Only(t, "compares many streams")

	comparePrepared(t, randomUpdateCommand)
}

// TestPreparedLimitsLeaveConsumersTheSame does the same for expiry and for messages that evict many others.
func TestPreparedLimitsLeaveConsumersTheSame(t *testing.T) {
	waited := map[command.Kind]int{}
	for seed := range gate.Sample(t, 20) {
		random, config := rand.New(rand.NewPCG(seed, 0)), unlimited()
		config.Name, config.Subjects, config.AllowRollup, config.AllowMsgTTL = "S", []string{"s.>"}, true, true
		config.MaxBytes, config.MaxAge, config.SubjectDeleteMarkerTTL = 3000, 4*time.Second, time.Duration(seed%2)*time.Second
		config.FirstSeq = 900 // the messages span two pages of the index
		plain, prepared := New(Options{Config: config.Clone(), Slice: 2}), New(Options{Config: config.Clone(), Slice: 2})
		for index, now := uint64(1), int64(1); index <= 600; index++ {
			var c command.Command
			switch n := random.IntN(100); {
			case index <= 3:
				c = putConsumer(fmt.Sprint("more", index), "s.>")
			case n < 10:
				c = command.Command{Kind: command.Deliver, Consumer: 1 + random.Uint64N(3), Count: 50}
			case n < 12:
				c = command.Command{Kind: command.Publish, Subject: []byte("s.0.0"), Payload: make([]byte, random.IntN(3100))}
			case n < 15:
				c, now = command.Command{Kind: command.Tick}, now+random.Int64N(3e9)
			case n < 40:
				c = command.Command{Kind: command.Publish, Subject: []byte("s.1.1"), Header: header.Append(nil, header.TTL, "1s")}
			default:
				c = randomRemovalCommand(random, config, plain)
			}
			entry := command.Append(command.AppendHeader(nil, now, 0), &c)
			if prepared.Work(); !prepared.PrepareEntry(entry) && len(c.Header) == 0 {
				waited[c.Kind]++
			}
			if !applyAlike(plain, prepared, entry) {
				t.Fatalf("seed %d: the replicas differ after entry %d", seed, index)
			}
		}
	}
	if waited[command.Tick] == 0 || waited[command.Publish] == 0 {
		t.Errorf("%d ticks and %d publishes were prepared, want some of each", waited[command.Tick], waited[command.Publish])
	}
}

// applyAlike applies an entry to two replicas, of which the second prepares it, and reports whether they agree.
func applyAlike(plain, prepared *Machine, entry []byte) bool {
	for !prepared.PrepareEntry(entry) {
		prepared.Work()
	}
	var want, got effect.List
	plain.Apply(plain.Applied()+1, entry, &want)
	prepared.Apply(prepared.Applied()+1, entry, &got)
	return plain.Digest() == prepared.Digest() && reflect.DeepEqual(want.Effects, got.Effects)
}

func comparePrepared(t *testing.T, draw func(*rand.Rand, jsapi.StreamConfig, *Machine) command.Command) {
	for seed := range uint64(60) {
		random, config := rand.New(rand.NewPCG(seed, 0)), unlimited()
		config.Name, config.Subjects, config.AllowRollup = "S", []string{"s.>"}, true
		plain, prepared := New(Options{Config: config.Clone(), Slice: 2}), New(Options{Config: config.Clone(), Slice: 2})
		for index := uint64(1); index <= 300; index++ {
			entry := command.AppendHeader(nil, int64(index), 0)
			for range 1 + random.IntN(2) {
				entry = command.Append(entry, new(draw(random, config, plain)))
			}
			if !applyAlike(plain, prepared, entry) {
				t.Fatalf("seed %d: the replicas differ after entry %d", seed, index)
			}
		}
	}
}

func randomRemovalCommand(random *rand.Rand, config jsapi.StreamConfig, m *Machine) command.Command {
	name, id := fmt.Sprint("c", random.IntN(4)), uint64(0)
	if c := m.ConsumerByName(name); c != nil {
		id = c.ID()
	}
	to := fmt.Sprintf("s.%d.%d", random.IntN(2), random.IntN(3))
	state := m.State()
	seq := state.FirstSeq + random.Uint64N(state.LastSeq+2-state.FirstSeq)
	switch n := random.IntN(100); {
	case n < 6:
		c := jsapi.ConsumerConfig{Name: name, AckPolicy: jsapi.AckExplicit, AckWait: 10, MaxDeliver: 1 + random.IntN(3), Metadata: map[string]string{
			jsapi.MetadataSubjectOrder: fmt.Sprint(random.IntN(2) == 0),
		}}
		if name == "c0" {
			c.Metadata[jsapi.MetadataDeadLetter] = "s.dead"
		} else if name == "c1" {
			c.DeliverPolicy = jsapi.DeliverLastPerSubject
		}
		if c.AckWait <<= random.IntN(2); name == "c0" || name == "c2" {
			c.DeliverSubject = fmt.Sprint("out.", random.IntN(2))
		}
		return command.PutConsumerArgs{Name: name, Config: c.AppendJSON(nil)}.Command()
	case n < 8:
		return command.DeleteConsumerArgs{Name: "c1"}.Command()
	case n < 25:
		return command.Command{Kind: command.Deliver, Consumer: id, Count: 1 + 19*random.Uint64N(2)}
	case n < 30:
		return command.Command{Kind: command.Ack, Consumer: id, StreamSeq: seq}
	case n < 35:
		return command.Command{Kind: command.Tick}
	case n < 37:
		return command.PurgeArgs{Filter: []string{"", to, "s.*.1"}[random.IntN(3)], Below: seq}.Command()
	case n < 39:
		config.MaxMsgs, config.MaxMsgsPerSubject = 5+random.Int64N(30), 1+random.Int64N(10)
		return command.PutStreamArgs{Config: config.AppendJSON(nil), Version: m.ConfigVersion() + 1}.Command()
	case n < 40:
		return command.Command{Kind: command.Reset, Consumer: id, StreamSeq: seq}
	case n < 43:
		return command.Command{Kind: command.Publish, Subject: []byte(to), Header: header.Append(nil, header.Rollup, header.RollupSubject)}
	}
	return command.Command{Kind: command.Publish, Subject: []byte(to)}
}

// randomUpdateCommand changes one or two settings of a consumer in every fourth command.
func randomUpdateCommand(random *rand.Rand, config jsapi.StreamConfig, m *Machine) command.Command {
	old := m.ConsumerByName(fmt.Sprint("c", random.IntN(4)))
	if old == nil || random.IntN(4) > 0 {
		return randomRemovalCommand(random, config, m)
	}
	c := *old.Config()
	c.Metadata = maps.Clone(c.Metadata)
	for range 1 + random.IntN(2) {
		switch random.IntN(8) {
		case 0, 1:
			c.FilterSubject = []string{"", "s.0.*", "s.*.1", "s.1.2"}[random.IntN(4)]
		case 2, 3:
			c.MaxDeliver = []int{-1, 1, 2, 3}[random.IntN(4)]
		case 4:
			c.AckWait = 10 << random.IntN(3)
		case 5:
			if c.Push() {
				c.DeliverSubject += "x"
			}
		case 6:
			c.Metadata[jsapi.MetadataDeadLetter] = []string{"", "s.dead"}[random.IntN(2)]
		case 7:
			c.Metadata[jsapi.MetadataSubjectOrder] = fmt.Sprint(random.IntN(2) == 0)
		}
	}
	// A rejected create is prepared like an update, and the next command of its entry may find that work.
	action := []command.Action{command.Upsert, command.Upsert, command.CreateOnly}[random.IntN(3)]
	return command.PutConsumerArgs{Name: c.Name, Action: action, Config: c.AppendJSON(nil), Gradual: random.IntN(2) == 0}.Command()
}

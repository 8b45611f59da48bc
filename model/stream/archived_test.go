package stream

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
	"weir/sim/plants"
	_ "weir/spec/testseed"
)

// TestStreamComesBackFromItsArchive checks that a restored backup has the original's messages and consumer positions.
func TestStreamComesBackFromItsArchive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newRestoredRun(t)
		t.Repeat(map[string]func(*rapid.T){
			"publish": r.publish, "publish 2": r.publish, "deliver": r.deliver, "deliver 2": r.deliver, "answer": r.answer,
			"consumer": r.putConsumer, "remove": r.remove, "pass": r.pass,
			"archive": func(t *rapid.T) {
				if difference := archived(r.m, r.now); difference != "" {
					t.Fatal(difference)
				}
			},
		})
	})
}

// TestPlantsInArchivesAreFound checks that this property detects each planted fault.
func TestPlantsInArchivesAreFound(t *testing.T) {
	for _, plant := range []string{"backup-without-pending", "restore-from-one"} {
		plants.Put(t, plant)
		found := 0
		for seed := range uint64(300) {
			if archived(archivedStory(t, rand.New(rand.NewPCG(seed, 1))), 1000) != "" {
				found++
			}
		}
		if found == 0 {
			t.Errorf("%s is not found", plant)
		}
		t.Logf("%s: found by %d of 300 seeds", plant, found)
	}
}

// archivedStory is a stream with a few messages, some of them purged, and a consumer with messages that are not acknowledged.
func archivedStory(t *testing.T, rng *rand.Rand) *Machine {
	config := storyConfig(t, "")
	m := New(options(config))
	apply := func(c command.Command) {
		var out effect.List
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1000, 7), &c), &out)
	}
	for i := range rng.IntN(10) {
		apply(command.Command{Kind: command.Publish, Subject: fmt.Appendf(nil, "a.%d", i)})
	}
	apply(command.PurgeArgs{Below: 1 + rng.Uint64N(5)}.Command())
	apply(command.PutConsumerArgs{Name: "c", Config: []byte(`{"name":"c","ack_policy":"explicit","ack_wait":30000000000}`)}.Command())
	apply(command.Command{Kind: command.Deliver, Consumer: 1, Count: rng.Uint64N(4)})
	return m
}

// archived restores a stream from what m holds and returns how the two differ, "" when they do not.
func archived(m *Machine, now int64) string {
	// The oldest rules drop a message that was given up if max_deliver has been lifted since.
	target := options(m.config.ForRestore("test"))
	target.Version = rules.Latest
	restored := New(target)
	refused := ""
	apply := func(c command.Command) {
		var out effect.List
		restored.Apply(restored.Applied()+1, command.Append(command.AppendHeader(nil, now, 7), &c), &out)
		for _, e := range out.Effects {
			if e.Kind == effect.Result && e.Err != nil {
				refused = fmt.Sprintf("%s: %s", c.Describe(0), e.Err.Description)
			}
		}
	}
	last := uint64(0)
	add := func(c command.Command) {
		if c.Origin.Seq > last {
			c.Kind, c.Origin.After = command.Copy, last
			apply(c)
			apply(c) // the answer may have been lost
			last = c.Origin.Seq
		}
	}
	state := m.State()
	if state.FirstSeq > 0 {
		gap := command.Command{Origin: command.Origin{Seq: state.FirstSeq - 1}}
		if state.Msgs == 0 {
			gap.Origin.Time = int64(state.LastTime)
		}
		add(gap)
	}
	for seq, ok := m.index.Live().First(); ok; seq, ok = m.index.Live().Next(seq + 1) {
		r := m.index.Size(seq)
		c := command.Command{
			Origin: command.Origin{Seq: seq, Time: m.index.Time(seq)}, Subject: []byte(m.index.Subject(seq)),
			Payload: make([]byte, r.Bytes()),
		}
		if r.HasHeader() {
			c.Header, c.Payload = c.Payload[:1], c.Payload[1:]
		}
		add(c)
	}
	add(command.Command{Origin: command.Origin{Seq: state.LastSeq, Time: int64(state.LastTime)}})
	for _, s := range m.Consumers() {
		progress := s.Capture().Progress()
		apply(command.RestoreConsumerArgs{
			Name: s.Name(), Config: s.Config().AppendJSON(nil), Progress: progress.AppendBinary(nil),
		}.Command())
	}
	apply(command.PutStreamArgs{Version: 2, Config: m.config.AppendJSON(nil)}.Command())
	if refused != "" {
		return refused
	}
	return differenceOf(m, restored)
}

// TestArchiveWithWhatNoStreamCanHold restores messages whose subject or header is too large for a message block.
func TestArchiveWithWhatNoStreamCanHold(t *testing.T) {
	for name, c := range map[string]command.Command{ // order-free: each by itself
		"subject": {Subject: []byte(strings.Repeat("s", admit.SubjectBytesMax+1))},
		"header":  {Subject: []byte("s"), Header: make([]byte, admit.HeaderBytesMax+1)},
	} {
		for _, storage := range []jsapi.StorageType{jsapi.FileStorage, jsapi.MemoryStorage} {
			config := unlimited()
			config.Name, config.Subjects, config.Storage = "S", []string{"s"}, storage
			m := New(options(config.ForRestore("test")))
			c.Kind, c.Origin.Seq = command.Copy, 1
			var out effect.List
			m.Apply(1, command.Append(command.AppendHeader(nil, 1, 7), &c), &out)
			if len(out.Effects) != 1 || !jsapi.CodeStreamStoreFailed.Is(out.Effects[0].Err) {
				t.Errorf("a message with a long %s in storage %v has the effects %s", name, storage, show(out.Effects))
			}
		}
	}
}

func differenceOf(m, restored *Machine) string {
	want, got := m.State(), restored.State()
	if want.LastSeq == 0 { // 0 also stands for a first sequence of 1
		want.FirstSeq, got.FirstSeq = 0, 0
	}
	if !reflect.DeepEqual(got, want) {
		return fmt.Sprintf("the restored stream has the state\n%+v, the other\n%+v", got, want)
	}
	for _, s := range m.Consumers() {
		o := restored.ConsumerByName(s.Name())
		if o == nil {
			return "consumer " + s.Name() + " is missing"
		}
		if o.NumAckPending() != s.NumAckPending() || o.NumRedelivered() != s.NumRedelivered() ||
			o.Delivered().Consumer != s.Delivered().Consumer || o.NumPending() != s.NumPending() {
			return fmt.Sprintf("consumer %s (%s) has %d pending acks, %d redelivered, delivered %+v, %d to come; the other %d, %d, %+v, %d",
				s.Name(), s.Config().AppendJSON(nil), o.NumAckPending(), o.NumRedelivered(), o.Delivered(), o.NumPending(),
				s.NumAckPending(), s.NumRedelivered(), s.Delivered(), s.NumPending())
		}
	}
	return ""
}

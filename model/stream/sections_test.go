package stream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
	"weir/model/stream/query"
	"weir/sim/plants"
	"weir/spec/gate"
)

// copyOf restores a machine from all sections of m.
func copyOf(t *testing.T, m *Machine) *Machine {
	t.Helper()
	o := Options{Account: m.account, Name: m.name, Config: m.config, Incarnation: m.incarnation}
	restored := New(o)
	ids := m.Sections(nil)
	slices.Reverse(ids) // any order will do
	for _, id := range ids {
		data, exists := m.AppendSection(nil, id)
		if !exists {
			t.Fatalf("section %#x does not exist", id)
		}
		if err := restored.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := restored.Restored(); err != nil {
		t.Fatal(err)
	}
	return restored
}

func TestLargeStreamWithHolesComesBack(t *testing.T) {
	gate.Only(t, "builds a large state")

	config := unlimited()
	config.Name, config.Subjects, config.MaxMsgsPerSubject = "S", []string{"s.>"}, 3
	m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
	random := rand.New(rand.NewPCG(1, 2))
	var out effect.List
	time := int64(0)
	apply := func(c command.Command) {
		time += int64(random.IntN(1000))
		out.Reset()
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, time, 0), &c), &out)
	}
	for range 200_000 {
		apply(command.Command{Kind: command.Publish, Subject: fmt.Appendf(nil, "s.%d", random.IntN(20_000)), Payload: []byte("x")})
		if random.IntN(10) == 0 {
			apply(command.DeleteMsgArgs{Seq: 1 + random.Uint64N(m.index.Last())}.Command())
		}
	}
	apply(command.PurgeArgs{Below: 100_000}.Command())
	restored := copyOf(t, m)
	if restored.Digest() != m.Digest() || restored.State().NumDeleted != m.State().NumDeleted {
		t.Fatalf("digest %#x, %d deleted; want %#x, %d", restored.Digest(), restored.State().NumDeleted, m.Digest(), m.State().NumDeleted)
	}
	for _, filter := range []string{"s.1", "s.*"} {
		if got, want := new(query.Cache).Last(restored.index, filter), new(query.Cache).Last(m.index, filter); got != want {
			t.Fatalf("last of %q is %d, want %d", filter, got, want)
		}
	}
	// From here on both must number new subjects alike.
	for i := range 2000 {
		c := command.Command{Kind: command.Publish, Subject: fmt.Appendf(nil, "s.new.%d", i)}
		batch := command.Append(command.AppendHeader(nil, time, 0), &c)
		m.Apply(m.Applied()+1, batch, &out)
		restored.Apply(restored.Applied()+1, batch, &out)
	}
	a, b := m.Sections(nil), restored.Sections(nil)
	if !slices.Equal(a, b) {
		t.Fatalf("sections differ: %d and %d", len(a), len(b))
	}
	for _, id := range a {
		x, _ := m.AppendSection(nil, id)
		y, _ := restored.AppendSection(nil, id)
		if section.Kind(id) != section.Rows && string(x) != string(y) {
			t.Fatalf("section %#x differs", id)
		}
	}
}

func TestRemovalsRewriteNoRows(t *testing.T) {
	config := unlimited()
	config.Name, config.Subjects = "S", []string{"s.>"}
	m := New(Options{Name: "S", Config: &config})
	var out effect.List
	for i := range 10_000 {
		m.Apply(m.Applied()+1, command.AppendPublish(command.AppendHeader(nil, 1, 0), fmt.Appendf(nil, "s.%d", i%10), nil, nil), &out)
	}
	m.MarkClean()
	for seq := uint64(3); seq < 10_000; seq += 7 {
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), new(command.DeleteMsgArgs{Seq: seq}.Command())), &out)
	}
	if got := m.DirtySections(nil); !slices.Equal(got, []uint64{section.Head, section.Live}) {
		t.Fatalf("dirty sections %#x", got)
	}
	m.MarkClean()
	m.MarkDirty([]uint64{section.Live | 7})
	if got := m.DirtySections(nil); !slices.Equal(got, []uint64{section.Live | 7}) {
		t.Fatalf("dirty sections %#x", got)
	}
}

func TestSectionsThatDoNotBelongTogetherAreRefused(t *testing.T) {
	m := New(Options{Name: "S", Config: dedupConfig(), Incarnation: 4})
	for i := range 3000 {
		publishID(m, int64(i), fmt.Sprint(i))
	}
	for _, missing := range m.Sections(nil) {
		restored := New(Options{Name: "S", Config: dedupConfig(), Incarnation: 4})
		for _, id := range m.Sections(nil) {
			if data, _ := m.AppendSection(nil, id); id != missing {
				if err := restored.RestoreSection(id, data); err != nil {
					t.Fatal(err)
				}
			}
		}
		if restored.Restored() == nil {
			t.Fatalf("a state without section %#x was accepted", missing)
		}
	}
	other := New(Options{Name: "S", Config: dedupConfig(), Incarnation: 5})
	head, _ := m.AppendSection(nil, section.Head)
	if other.RestoreSection(section.Head, head) == nil {
		t.Fatal("the head of another incarnation was accepted")
	}
}

func TestRestoredMachineHasItsDuplicateWindow(t *testing.T) {
	if got := publishID(copyOf(t, threePublished()), 2, "2"); !got.Duplicate || got.Seq != 3 {
		t.Fatalf("%+v", got)
	}
}

// threePublished returns a stream that keeps two messages per subject, after three publishes with the ids 0 to 2.
func threePublished() *Machine {
	config := dedupConfig()
	config.MaxMsgsPerSubject = 2
	m := New(Options{Name: "S", Config: config})
	for i := range 3 {
		publishID(m, 1, fmt.Sprint(i))
	}
	return m
}

func TestPlantsAreVisible(t *testing.T) {
	plants.Put(t, "lost-dedup")
	if got := publishID(copyOf(t, threePublished()), 2, "2"); got.Duplicate || got.Seq != 4 {
		t.Fatalf("without its window: %+v", got)
	}
	plants.Put(t, "loose-per-subject")
	loose := copyOf(t, threePublished())
	publishID(loose, 2, "4")
	if got := loose.State().Msgs; got != 3 {
		t.Fatalf("with a loose limit: %d messages", got)
	}
	plants.Put(t, "apply-twice")
	twice := copyOf(t, threePublished())
	twice.Apply(twice.Applied()+1, nil, &effect.List{})
	if got := publishID(twice, 2, ""); got.Seq != 5 {
		t.Fatalf("with an entry applied twice: %+v", got)
	}
	if got := publishID(twice, 2, ""); got.Seq != 6 {
		t.Fatalf("after the entry that was applied twice: %+v", got)
	}
}

func TestConsumersComeBack(t *testing.T) {
	config := dedupConfig()
	config.Subjects = []string{"a.>"}
	m := New(Options{Name: "S", Config: config})
	var out effect.List
	apply := func(c command.Command) {
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 5, 0), &c), &out)
	}
	for _, s := range []string{"a.1", "a.2", "a.3", "a.1"} {
		apply(command.Command{Kind: command.Publish, Subject: []byte(s)})
	}
	put := jsapi.ConsumerConfig{Durable: "c", Name: "c", AckPolicy: jsapi.AckExplicit, AckWait: time.Second, FilterSubject: "a.1"}
	apply(command.PutConsumerArgs{Name: "c", Config: put.AppendJSON(nil)}.Command())
	apply(command.Command{Kind: command.Deliver, Consumer: 1, Token: 1, Count: 1})
	put.FilterSubject = "a.2"
	apply(command.PutConsumerArgs{Name: "c", Config: put.AppendJSON(nil)}.Command())
	restored := copyOf(t, m)
	for _, machine := range []*Machine{m, restored} {
		// Message 1 is pending although the filters no longer select it: its removal has to end that.
		delete := command.Append(command.AppendHeader(nil, 6, 0), new(command.DeleteMsgArgs{Seq: 1}.Command()))
		machine.Apply(machine.Applied()+1, delete, &out)
		info, ok := machine.ConsumerInfo("c")
		if !ok || info.NumAckPending != 0 || info.NumPending != 1 || info.Delivered.Consumer != 1 {
			t.Fatalf("consumer after the removal: %+v", info)
		}
	}
	if m.Digest() != restored.Digest() {
		t.Fatal("digests differ")
	}
}

func FuzzRestoreSection(f *testing.F) {
	m := New(Options{Name: "S", Config: dedupConfig()})
	publishID(m, 1, "x")
	ids := m.Sections(nil)
	for _, id := range ids {
		data, _ := m.AppendSection(nil, id)
		f.Add(id, data)
	}
	f.Fuzz(func(t *testing.T, fuzzed uint64, data []byte) {
		restored := New(Options{Name: "S", Config: dedupConfig()})
		for _, id := range ids {
			content, _ := m.AppendSection(nil, id)
			if id == fuzzed {
				content = data
			}
			if restored.RestoreSection(id, content) != nil {
				return
			}
		}
		if !slices.Contains(ids, fuzzed) && restored.RestoreSection(fuzzed, data) != nil {
			return
		}
		if restored.Restored() == nil {
			publishID(restored, 2, header.MsgID)
		}
	})
}

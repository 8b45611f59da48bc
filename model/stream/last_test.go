package stream

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream/query"
	"weir/model/subject"
)

// TestLastSearchFindsOneStateOfTheStream changes the stream between steps. The result must equal a full scan after the last step.
func TestLastSearchFindsOneStateOfTheStream(t *testing.T) {
	patterns := []string{"k.*", "k.1", "*.2", "*.3.a", "*.3.b", "k.*.a", "l.*.a", "*.*.b", "m.>", "k.4"}
	subjects := []string{"k.1", "k.2", "k.3", "l.2", "k.3.a", "k.3.b", "l.3.a", "m.1", "m.1.2", "k.4", "x.9", "x.9.c"}
	rapid.Check(t, func(t *rapid.T) {
		m := New(Options{Account: "A", Name: "S", ConfigVersion: 1, Incarnation: 1, Config: &jsapi.StreamConfig{
			Name: "S", Subjects: []string{">"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1,
			MaxMsgsPerSubject: rapid.SampledFrom([]int64{-1, 1}).Draw(t, "max_msgs_per_subject"),
		}})
		change := func(most int) {
			for range rapid.IntRange(0, most).Draw(t, "changes") {
				c := command.Command{Kind: command.Publish, Subject: []byte(rapid.SampledFrom(subjects).Draw(t, "subject"))}
				if rapid.IntRange(0, 3).Draw(t, "delete") == 0 {
					c = command.DeleteMsgArgs{Seq: rapid.Uint64Range(1, m.index.Last()+1).Draw(t, "seq")}.Command()
				}
				var out effect.List
				m.Apply(m.applied+1, command.Append(command.AppendHeader(nil, int64(m.applied+1), 1), &c), &out)
			}
		}
		change(40)
		wanted := rapid.SliceOfN(rapid.SampledFrom(patterns), 1, 8).Draw(t, "patterns")
		upTo := rapid.SampledFrom([]uint64{0, 0, 5, 30}).Draw(t, "up to")
		s := query.NewLastSearch(wanted, upTo, 100)
		for !m.SearchLast(s, rapid.IntRange(2, 30).Draw(t, "budget")) {
			change(3)
		}
		last := map[string]uint64{}
		for seq, ok := m.index.Live().First(); ok && (upTo == 0 || seq <= upTo); seq, ok = m.index.Live().Next(seq + 1) {
			text := m.index.Subject(seq)
			if slices.ContainsFunc(wanted, func(p string) bool { return subject.Matches(text, p) }) {
				last[text] = seq
			}
		}
		var want []uint64
		for _, seq := range last { // order-free: sorted below
			want = append(want, seq)
		}
		slices.Sort(want)
		if got, ok := s.Result(); !ok || !slices.Equal(got, want) {
			t.Fatalf("patterns %v up to %d: found %v, %t; want %v", wanted, upTo, got, ok, want)
		}
	})
}

func TestLastSearchGivesUpBeyondItsLimit(t *testing.T) {
	m := New(Options{Config: &jsapi.StreamConfig{Name: "S", Subjects: []string{">"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1}})
	batch := command.AppendHeader(nil, 1, 1)
	for i := range 11 {
		batch = command.AppendPublish(batch, fmt.Appendf(nil, "k.%d", i), nil, nil)
	}
	m.Apply(1, batch, new(effect.List))
	for limit, want := range map[int]bool{10: false, 11: true} { // order-free: independent cases
		if seqs, ok := m.MultiLast([]string{"k.*"}, 0, limit); ok != want || ok && len(seqs) != 11 {
			t.Errorf("limit %d: %v, %t", limit, seqs, ok)
		}
	}
}

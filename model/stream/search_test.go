package stream

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/stream/query"
	"weir/model/subject"
	"weir/spec/gate"
)

// searched is a randomly changing stream with thousands of subjects.
type searched struct {
	m *Machine
	r *rand.Rand
}

func (s *searched) publish(n int) {
	batch := command.AppendHeader(nil, 1, 0)
	for range n {
		batch = command.AppendPublish(batch, fmt.Appendf(nil, "s.%d.%c", s.r.IntN(3000), "abz"[s.r.IntN(3)]), nil, nil)
	}
	s.m.Apply(s.m.Applied()+1, batch, &effect.List{})
}

func (s *searched) remove(seq uint64) {
	c := command.DeleteMsgArgs{Seq: seq}.Command()
	s.m.Apply(s.m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &c), &effect.List{})
}

// want computes the expected result by a full scan.
func (s *searched) want(pattern string, newest bool, from uint64) (found uint64) {
	for seq, ok := s.m.index.Live().Next(from); ok; seq, ok = s.m.index.Live().Next(seq + 1) {
		if subject.Matches(s.m.index.Subject(seq), pattern) {
			if found = seq; !newest {
				return seq
			}
		}
	}
	return found
}

// TestSearchesAgreeWithTheStreamAtTheirEnd changes the stream between steps, mostly by removing the expected result, and also continues
// completed searches.
func TestSearchesAgreeWithTheStreamAtTheirEnd(t *testing.T) {
	gate.Only(t, "compares many streams")

	s := &searched{r: rand.New(rand.NewPCG(1, 2))}
	s.m, _ = benchMachine(1, unlimited())
	s.publish(8000)
	patterns := []string{"s.*.a", "s.*.b", "*.7.*", "s.*.none", "s.1.>", "s.2999.*", "*.*.*.*", ">", "s.5.a"}
	steps := 0
	for range 40 {
		for _, pattern := range patterns {
			from := 1 + s.r.Uint64N(s.m.index.Last()+1)
			newest := query.NewestOf(pattern)
			first := query.FirstOf(pattern, from)
			for range 3 {
				for _, search := range []*query.Search{newest, first} {
					from := from
					if search == newest {
						from = 0
					}
					for !s.m.Search(search, 1) {
						steps++
						switch s.r.IntN(4) {
						case 0:
							s.remove(max(search.Result(), 1))
						case 1:
							s.remove(s.want(pattern, search == newest, max(from, 1)))
						case 2:
							s.publish(s.r.IntN(3))
						}
					}
					if got, want := search.Result(), s.want(pattern, search == newest, from); got != want {
						t.Fatalf("%q, newest %v, from %d: found %d, there is %d", pattern, search == newest, from, got, want)
					}
				}
				s.publish(s.r.IntN(5))
				s.remove(s.want(pattern, true, 1))
			}
		}
	}
	if steps < 100 {
		t.Errorf("the searches took %d steps", steps)
	}
}

// TestSearchesSeeRemovalsOfTheSameEntry applies one entry that searches a pattern, deletes the result, and searches again.
func TestSearchesSeeRemovalsOfTheSameEntry(t *testing.T) {
	m, _ := benchMachine(1, unlimited())
	expect := func(batch []byte, seq int) []byte {
		return command.AppendPublish(batch, []byte("other"), fmt.Appendf(nil,
			"NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: %d\r\nNats-Expected-Last-Subject-Sequence-Subject: s.*\r\n\r\n", seq), nil)
	}
	batch := command.AppendHeader(nil, 1, 0)
	for range 2 {
		batch = command.AppendPublish(batch, []byte("s.a"), nil, nil)
	}
	m.Apply(m.Applied()+1, batch, &effect.List{})
	batch = expect(command.AppendHeader(nil, 1, 0), 7)
	batch = command.Append(batch, new(command.DeleteMsgArgs{Seq: 2}.Command()))
	m.Apply(m.Applied()+1, expect(batch, 1), &effect.List{})
	if state := m.State(); state.Msgs != 2 || state.LastSeq != 3 {
		t.Fatalf("the stream has %d messages and ends with %d, not 2 and 3", state.Msgs, state.LastSeq)
	}
}

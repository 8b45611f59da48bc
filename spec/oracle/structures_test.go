package oracle_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/model/seqset"
	"weir/model/subject"
)

// The indexes of a stream change their representation at sizes that the oracle of streams is too slow for. These tests compare them with
// plain slices and maps instead.

// seqSpan is the range of the sequences in a set: more than two chunks.
const seqSpan = 140_000

// drawSeqs changes a set and its oracle in one of the patterns that streams produce.
func drawSeqs(d *dice, set *seqset.Set, has []bool) {
	first := pick(d, 0, 60_000, 65_530, d.IntN(seqSpan))
	last, add := min(first+pick(d, 0, 3, 30, 3000, 20_000, 70_000), seqSpan-1), pick(d, true, true, false)
	stride := pick(d, 0, 0, 1, 3, 7, 100)
	for seq := first; seq <= last; seq += max(stride, 1) {
		if stride > 0 && (add && set.Add(uint64(seq)) || !add && set.Remove(uint64(seq))) != (has[seq] != add) {
			d.equal(fmt.Sprint("presence of ", seq), !has[seq], has[seq])
		}
		has[seq] = add
	}
	if stride == 0 && add {
		set.AddRange(uint64(first), uint64(last))
	} else if stride == 0 {
		set.RemoveRange(uint64(first), uint64(last))
	}
}

func TestSequenceSetsAgreeWithOracle(t *testing.T) {
	forSeeds(t, 200, func(d *dice) {
		var set seqset.Set
		has := make([]bool, seqSpan)
		for range 30 {
			switch step := d.IntN(8); step {
			case 0, 1:
				var other seqset.Set
				others := make([]bool, seqSpan)
				for range 3 {
					drawSeqs(d, &other, others)
				}
				[]func(*seqset.Set){set.Unite, set.Subtract}[step](&other)
				for seq := range has {
					has[seq] = others[seq] && step == 0 || !others[seq] && has[seq]
				}
			case 2:
				original := set
				set = set.Clone()
				original.RemoveRange(10, seqSpan/2) // must not show in the clone
			case 3:
				_, err := set.Decode(set.AppendBinary(nil))
				d.equal("error of decoding", err, nil)
			default:
				drawSeqs(d, &set, has)
			}
			compareSeqs(d, &set, has)
		}
	})
}

func compareSeqs(d *dice, set *seqset.Set, has []bool) {
	got, want := make([]uint64, 0, set.Len()), make([]uint64, 0, set.Len())
	for seq := range has {
		if has[seq] {
			want = append(want, uint64(seq))
		}
	}
	set.Ranges(func(first, last uint64) bool {
		for ; first <= last; first++ {
			got = append(got, first)
		}
		return true
	})
	d.equal("length and content", []any{set.Len(), slices.Equal(got, want)}, []any{len(want), true})
	var head []uint64
	set.Ranges(func(first, _ uint64) bool { head = append(head, first); return false })
	d.equal("first run", head, want[:min(len(want), 1)])
	found := func(seq uint64, ok bool) []uint64 {
		return slices.DeleteFunc([]uint64{seq}, func(uint64) bool { return !ok })
	}
	for range 10 {
		seq := d.Uint64N(seqSpan)
		below, _ := slices.BinarySearch(want, seq)
		rank, _ := slices.BinarySearch(want, seq+1)
		d.equal(fmt.Sprint("around ", seq), []any{set.Contains(seq), set.Rank(seq), found(set.Prev(seq)), found(set.Next(seq))},
			[]any{has[seq], rank, want[max(rank-1, 0):rank], want[below:min(below+1, len(want))]})
	}
}

func TestSubjectTreesAgreeWithOracle(t *testing.T) {
	forSeeds(t, 1000, func(d *dice) {
		var tree subject.Tree
		values := map[string]uint32{}
		for step := range uint32(12) {
			first, stride, add := d.IntN(3000), pick(d, 1, 1, 7919), step%4 < 2
			for i := range pick(d, 100, 7000, 9000) {
				n := (first + i*stride) % 10_000
				name := fmt.Sprintf("%d.%02d.%d%s", n/1000, n/10%100, n%10, strings.Repeat("x", n/9900*700))
				if _, had := values[name]; add {
					tree.Put([]byte(name), step)
					values[name] = step
				} else if delete(values, name); tree.Delete([]byte(name)) != had {
					d.equal("presence of "+name, !had, had)
				}
			}
			pattern := pick(d, ">", "3.>", "*.17.*", "*.*.5", "*.*")
			var order []string
			got, want := map[string]uint32{}, maps.Clone(values)
			maps.DeleteFunc(want, func(name string, _ uint32) bool { return !subject.Matches(name, pattern) })
			tree.Query([]byte(pattern), func(name []byte, v *uint32) bool {
				order, got[string(name)] = append(order, string(name)), *v
				return true
			})
			d.equal("length, matches, order and values of "+pattern, []any{tree.Len(), len(order), slices.IsSorted(order), maps.Equal(got, want)},
				[]any{len(values), len(want), true, true})
		}
	})
}

package modelcheck

import (
	"encoding/binary"
	"iter"
	"slices"
)

// set is a set of tuples, as a node of a multi-valued decision diagram. Equal sets have equal numbers.
type set uint32

const (
	empty set = iota
	unit      // holds only the tuple of length 0
)

// arc stands for the tuples that consist of value and a tuple of rest.
type arc struct {
	value uint32
	rest  set
}

// diagram stores sets.
type diagram struct {
	packed  [][]byte       // the arcs of each set, by ascending value; see pack
	byHash  map[uint64]set // of the arcs
	unions  []knownUnion   // a direct-mapped cache
	stack   []arc          // the arcs of sets under construction
	size    int            // bytes of all sets
	scratch []byte
}

type knownUnion struct{ a, b, both set }

// The cache of unions starts with unionSlotsMin slots, a power of two, and doubles to keep unionSlotsPerSet.
const (
	unionSlotsMin    = 1 << 16
	unionSlotsPerSet = 4
)

func newDiagram() diagram {
	return diagram{packed: make([][]byte, unit+1), byHash: map[uint64]set{}, unions: make([]knownUnion, unionSlotsMin)}
}

// setOverheadBytes is about the memory that a set takes in tables and caches.
const setOverheadBytes = 300

// pack appends each arc as a uvarint of the distance to the previous value, shifted left by one. The low bit is set if the rest differs
// from the previous one, and follows in four bytes. This takes about a third of the memory of the arcs, which limits a search.
func pack(dst []byte, arcs []arc) []byte {
	var last arc
	for _, a := range arcs {
		if head := uint64(a.value-last.value) << 1; a.rest == last.rest {
			dst = binary.AppendUvarint(dst, head)
		} else {
			dst = binary.LittleEndian.AppendUint32(binary.AppendUvarint(dst, head|1), uint32(a.rest))
		}
		last = a
	}
	return dst
}

// arcs returns the arcs of a set, by ascending value.
func (d *diagram) arcs(s set) iter.Seq[arc] {
	return func(yield func(arc) bool) {
		var a arc
		for data := d.packed[s]; len(data) > 0; {
			head, n := uint64(data[0]), 1
			if head >= 0x80 {
				head, n = binary.Uvarint(data)
			}
			a.value += uint32(head >> 1)
			if data = data[n:]; head&1 != 0 {
				a.rest, data = set(binary.LittleEndian.Uint32(data)), data[4:]
			}
			if !yield(a) {
				return
			}
		}
	}
}

// lowest returns the lowest first value of a set's tuples.
func (d *diagram) lowest(s set) uint32 {
	head, _ := binary.Uvarint(d.packed[s])
	return uint32(head >> 1)
}

// unpack pushes the arcs of a set on the stack and returns them.
func (d *diagram) unpack(s set) []arc {
	stack, base := d.stack, len(d.stack)
	for a := range d.arcs(s) {
		stack = append(stack, a)
	}
	d.stack = stack
	return stack[base:]
}

// intern returns the set with the given arcs, whose values ascend. It does not retain the slice.
func (d *diagram) intern(arcs []arc) set {
	if len(arcs) == 0 {
		return empty
	}
	h := uint64(0)
	for _, a := range arcs {
		h += mix(0, uint64(a.value)<<32|uint64(a.rest))
	}
	s, known := d.byHash[h]
	if !known {
		s, d.scratch = set(len(d.packed)), pack(d.scratch[:0], arcs)
		d.packed, d.byHash[h] = append(d.packed, slices.Clone(d.scratch)), s
		d.size += len(d.scratch) + setOverheadBytes
	}
	if len(d.unions) < unionSlotsPerSet*len(d.packed) {
		d.unions = slices.Repeat(d.unions, 2) // one of the two copies of each entry is in its new slot
	}
	return s
}

// collect is like intern, but values may repeat and come in any order. It overwrites arcs.
func (d *diagram) collect(arcs []arc) set {
	slices.SortFunc(arcs, func(a, b arc) int { return int(a.value) - int(b.value) })
	merged := arcs[:0]
	for _, a := range arcs {
		if n := len(merged); n > 0 && merged[n-1].value == a.value {
			merged[n-1].rest = d.union(merged[n-1].rest, a.rest)
		} else if a.rest != empty {
			merged = append(merged, a)
		}
	}
	return d.intern(merged)
}

func (d *diagram) union(a, b set) set {
	if a, b = min(a, b), max(a, b); a == empty || a == b {
		return b
	}
	known := &d.unions[mix(0, uint64(a)<<32|uint64(b))&uint64(len(d.unions)-1)]
	if known.a == a && known.b == b {
		return known.both
	}
	base := len(d.stack)
	arcsA, arcsB := d.unpack(a), d.unpack(b)
	x, y, start := arcsA, arcsB, len(d.stack)
	for len(x) > 0 && len(y) > 0 {
		var next arc
		switch {
		case x[0].value < y[0].value:
			next, x = x[0], x[1:]
		case x[0].value > y[0].value:
			next, y = y[0], y[1:]
		case x[0].rest == y[0].rest:
			next, x, y = x[0], x[1:], y[1:]
		default:
			next, x, y = arc{x[0].value, d.union(x[0].rest, y[0].rest)}, x[1:], y[1:]
		}
		d.stack = append(d.stack, next)
	}
	d.stack = append(append(d.stack, x...), y...)
	var s set
	switch both := d.stack[start:]; { // one set often contains the other, and comparing is cheaper than hashing
	case slices.Equal(both, arcsA):
		s = a
	case slices.Equal(both, arcsB):
		s = b
	default:
		s = d.intern(both)
	}
	d.stack, *known = d.stack[:base], knownUnion{a, b, s}
	return s
}

// image returns a set of another diagram, or of d, with each value of each tuple replaced by those that f returns for it.
func (d *diagram) image(from *diagram, of set, f func(value uint32) []uint32) set {
	results, done := make([]set, len(from.packed)), make([]bool, len(from.packed))
	results[unit], done[unit] = unit, true
	var images [][]uint32 // memoizes f
	var walk func(set) set
	walk = func(s set) set {
		if done[s] {
			return results[s]
		}
		base := len(d.stack)
		for a := range from.arcs(s) {
			image := grown(&images, int(a.value))
			if *image == nil {
				*image = append([]uint32{}, f(a.value)...)
			}
			for _, value := range *image {
				rest := walk(a.rest)
				d.stack = append(d.stack, arc{value, rest})
			}
		}
		results[s], done[s] = d.collect(d.stack[base:]), true
		d.stack = d.stack[:base]
		return results[s]
	}
	return walk(of)
}

// count returns the number of tuples in a set.
func (d *diagram) count(of set) int {
	counts := make([]int, len(d.packed))
	counts[unit] = 1
	var walk func(set) int
	walk = func(s set) int {
		if counts[s] == 0 {
			for a := range d.arcs(s) {
				counts[s] += walk(a.rest)
			}
		}
		return counts[s]
	}
	return walk(of)
}

// grown returns element i of a table, which it extends if necessary. The pointer is valid until the next call.
func grown[T any](table *[]T, i int) *T {
	if i >= len(*table) {
		*table = append(*table, make([]T, i+1-len(*table))...)
	}
	return &(*table)[i]
}

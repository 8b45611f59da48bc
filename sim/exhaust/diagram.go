package exhaust

import "slices"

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
	arcs   [][]arc        // of each set, by ascending value
	byHash map[uint64]set // of the arcs
	unions []knownUnion   // a direct-mapped cache
	stack  []arc          // the arcs of sets under construction
	size   int            // arcs in all sets
}

type knownUnion struct{ a, b, both set }

// The cache of unions starts with unionSlotsMin slots, a power of two, and doubles to keep unionSlotsPerSet.
const (
	unionSlotsMin    = 1 << 16
	unionSlotsPerSet = 4
)

func newDiagram() diagram {
	return diagram{arcs: make([][]arc, unit+1), byHash: map[uint64]set{}, unions: make([]knownUnion, unionSlotsMin)}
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
		s = set(len(d.arcs))
		d.arcs, d.byHash[h], d.size = append(d.arcs, slices.Clone(arcs)), s, d.size+len(arcs)
	}
	if len(d.unions) < unionSlotsPerSet*len(d.arcs) {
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
	x, y, base := d.arcs[a], d.arcs[b], len(d.stack)
	for len(x) > 0 && len(y) > 0 {
		var next arc
		switch {
		case x[0].value < y[0].value:
			next, x = x[0], x[1:]
		case x[0].value > y[0].value:
			next, y = y[0], y[1:]
		default:
			next, x, y = arc{x[0].value, d.union(x[0].rest, y[0].rest)}, x[1:], y[1:]
		}
		d.stack = append(d.stack, next)
	}
	d.stack = append(append(d.stack, x...), y...)
	var s set
	switch both := d.stack[base:]; { // one set often contains the other, and comparing is cheaper than hashing
	case slices.Equal(both, d.arcs[a]):
		s = a
	case slices.Equal(both, d.arcs[b]):
		s = b
	default:
		s = d.intern(both)
	}
	d.stack, *known = d.stack[:base], knownUnion{a, b, s}
	return s
}

// image returns a set of another diagram, or of d, with each value of each tuple replaced by those that f returns for it.
func (d *diagram) image(from *diagram, of set, f func(value uint32) []uint32) set {
	results, done := make([]set, len(from.arcs)), make([]bool, len(from.arcs))
	results[unit], done[unit] = unit, true
	var images [][]uint32 // memoizes f
	var walk func(set) set
	walk = func(s set) set {
		if done[s] {
			return results[s]
		}
		base := len(d.stack)
		for _, a := range from.arcs[s] {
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
	counts := make([]int, len(d.arcs))
	counts[unit] = 1
	var walk func(set) int
	walk = func(s set) int {
		if counts[s] == 0 {
			for _, a := range d.arcs[s] {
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

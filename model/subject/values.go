package subject

import "slices"

// indexedMin is the number of values at which a pattern gets an index.
const indexedMin = 64

// values holds the values of one pattern in insertion order. Removal takes amortized constant time: it leaves a gap, and the list is
// compacted once half of it is gaps.
type values[V comparable] struct {
	list  []V
	index *index[V] // nil if there are few values, or duplicates
}

// index locates the values of a long list.
type index[V comparable] struct {
	at   map[V]int
	gap  []bool // marks removed elements
	gaps int
}

// len returns the number of values.
func (vs *values[V]) len() int {
	if vs.index == nil {
		return len(vs.list)
	}
	return len(vs.list) - vs.index.gaps
}

func (vs *values[V]) add(value V) {
	vs.list = append(vs.list, value)
	if vs.index == nil {
		if len(vs.list)&(len(vs.list)-1) == 0 { // only at powers of two, so that a list with duplicates is not rescanned on each insertion
			vs.build()
		}
		return
	}
	if _, twice := vs.index.at[value]; twice {
		vs.compact()
		vs.index = nil
		return
	}
	vs.index.at[value] = len(vs.list) - 1
	vs.index.gap = append(vs.index.gap, false)
}

// build creates the index if the list is long and has no duplicates.
func (vs *values[V]) build() {
	vs.index = nil
	if len(vs.list) < indexedMin {
		return
	}
	at := make(map[V]int, len(vs.list))
	for i, value := range vs.list {
		at[value] = i
	}
	if len(at) == len(vs.list) {
		vs.index = &index[V]{at: at, gap: make([]bool, len(vs.list))}
	}
}

// remove deletes the first occurrence and reports whether there was one.
func (vs *values[V]) remove(value V) bool {
	if vs.index == nil {
		for i, v := range vs.list {
			if v == value {
				last := len(vs.list) - 1
				copy(vs.list[i:], vs.list[i+1:])
				clear(vs.list[last:])
				vs.list = vs.list[:last]
				return true
			}
		}
		return false
	}
	i, found := vs.index.at[value]
	if !found {
		return false
	}
	delete(vs.index.at, value)
	clear(vs.list[i : i+1])
	vs.index.gap[i] = true
	if vs.index.gaps++; 2*vs.index.gaps > len(vs.list) {
		vs.compact()
		vs.build()
	}
	return true
}

// compact closes the gaps, which invalidates the index.
func (vs *values[V]) compact() {
	n := 0
	for i, value := range vs.list {
		if i >= len(vs.index.gap) || !vs.index.gap[i] {
			vs.list[n] = value
			n++
		}
	}
	clear(vs.list[n:])
	vs.list = vs.list[:n]
}

// appendTo appends the values to dst, and stops once that has more than limit.
func (vs *values[V]) appendTo(dst []V, limit int) []V {
	if len(vs.list) <= limit-len(dst) && (vs.index == nil || vs.index.gaps == 0) {
		return append(dst, vs.list...)
	}
	dst = slices.Grow(dst, max(min(vs.len(), limit-len(dst)), 0))
	for i := 0; i < len(vs.list) && len(dst) <= limit; i++ {
		if vs.index == nil || !vs.index.gap[i] {
			dst = append(dst, vs.list[i])
		}
	}
	return dst
}

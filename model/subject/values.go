package subject

import "slices"

// indexedMin is the number of values at which a pattern gets an index.
const indexedMin = 64

// values holds the values of one pattern in insertion order. Removal takes amortized constant time: it leaves a gap, and the list is
// compacted once half of it is gaps.
type values struct {
	list  []any  // nil in a gap
	index *index // nil if there are few values, or duplicates
}

// index locates the values of a long list.
type index struct {
	at   map[any]int
	gaps int
}

// len returns the number of values.
func (vs *values) len() int {
	if vs.index == nil {
		return len(vs.list)
	}
	return len(vs.list) - vs.index.gaps
}

func (vs *values) add(value any) {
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
}

// build creates the index if the list is long and has no duplicates.
func (vs *values) build() {
	vs.index = nil
	if len(vs.list) < indexedMin {
		return
	}
	at := make(map[any]int, len(vs.list))
	for i, value := range vs.list {
		at[value] = i
	}
	if len(at) == len(vs.list) {
		vs.index = &index{at: at}
	}
}

// remove deletes the first occurrence and reports whether there was one.
func (vs *values) remove(value any) bool {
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
	vs.list[i] = nil
	if vs.index.gaps++; 2*vs.index.gaps > len(vs.list) {
		vs.compact()
		vs.build()
	}
	return true
}

// compact closes the gaps, which invalidates the index.
func (vs *values) compact() {
	vs.list = slices.DeleteFunc(vs.list, func(value any) bool { return value == nil })
}

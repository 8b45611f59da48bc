// Package buffers has small deterministic pools that keep allocations off hot paths.
package buffers

import "slices"

// Limits of a Pool.
const (
	// CountMax is how many buffers it keeps.
	CountMax = 8
	// BytesMax is the capacity of the largest buffer that it keeps.
	BytesMax = 2 << 20
)

// Pool holds buffers for reuse. The zero value is empty.
type Pool struct{ kept [][]byte }

// Len is how many buffers there are.
func (p *Pool) Len() int { return len(p.kept) }

// Get returns an empty pooled buffer with a capacity of at least bytes, or else a new one with capacity anew.
func (p *Pool) Get(bytes, anew int) []byte {
	for i, b := range slices.Backward(p.kept) {
		if cap(b) >= bytes {
			last := len(p.kept) - 1
			p.kept[i], p.kept[last] = p.kept[last], nil
			p.kept = p.kept[:last]
			return b[:0]
		}
	}
	return make([]byte, 0, anew)
}

// Put returns a buffer to the pool. A full pool drops its smallest buffer.
func (p *Pool) Put(b []byte) {
	if cap(b) > BytesMax {
		return
	}
	if len(p.kept) < CountMax {
		p.kept = append(p.kept, b)
		return
	}
	least := 0
	for i := range p.kept {
		if cap(p.kept[i]) < cap(p.kept[least]) {
			least = i
		}
	}
	if cap(p.kept[least]) < cap(b) {
		p.kept[least] = b
	}
}

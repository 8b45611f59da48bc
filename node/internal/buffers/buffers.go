// Package buffers has small deterministic pools that keep allocations off hot paths.
package buffers

import "math/bits"

// Limits of a Pool.
const (
	// PoolBytesMax is the capacity of all buffers that it keeps, unless its owner allows less.
	PoolBytesMax = 8 << 20
	// BytesMax is the capacity of the largest buffer that it keeps.
	BytesMax = 1 << largestClass
)

// A buffer of class n has a capacity of at least 1<<n bytes, and of less than twice that.
const (
	largestClass = 21
	// largerClasses is how far above its class a request is served. If small requests took all large buffers, those would be allocated anew.
	largerClasses = 2
)

// Pool holds buffers for reuse: many small ones or a few large ones, whichever are in demand. The zero value is empty.
type Pool struct {
	classes [largestClass + 1]class
	bytes   int
}

// class is a stack of buffers. The newest comes out first, because it is the most likely to be in the processor's cache.
type class struct {
	kept  [][]byte
	bytes int
}

func classOf(bytes int) int { return bits.Len(uint(bytes|1)) - 1 }

// Capacity rounds a size up to a power of two. A buffer of that capacity can serve every request that is rounded to it.
func Capacity(bytes int) int { return 1 << bits.Len(uint(max(bytes, 1)-1)) }

// Bytes returns the capacity of all buffers in the pool.
func (p *Pool) Bytes() int { return p.bytes }

// Get returns an empty pooled buffer with a capacity of at least bytes, or else a new one with capacity anew.
func (p *Pool) Get(bytes, anew int) []byte {
	least := classOf(bytes)
	for n := least; n <= min(least+largerClasses, largestClass); n++ {
		c := &p.classes[n]
		if len(c.kept) > 0 && cap(c.kept[len(c.kept)-1]) >= bytes {
			return p.pop(c)[:0]
		}
	}
	return make([]byte, 0, anew)
}

// Put returns a buffer to the pool. While the pool has more than limit bytes, the class that has the most drops a buffer.
func (p *Pool) Put(b []byte, limit int) {
	if cap(b) == 0 || cap(b) > BytesMax {
		return
	}
	c := &p.classes[classOf(cap(b))]
	c.kept = append(c.kept, b)
	c.bytes += cap(b)
	p.bytes += cap(b)

	for p.bytes > limit {
		p.pop(p.fullest())
	}
}

func (p *Pool) fullest() *class {
	fullest := &p.classes[0]
	for i := range p.classes {
		if p.classes[i].bytes > fullest.bytes {
			fullest = &p.classes[i]
		}
	}
	return fullest
}

func (p *Pool) pop(c *class) []byte {
	last := len(c.kept) - 1
	b := c.kept[last]
	c.kept[last] = nil
	c.kept = c.kept[:last]
	c.bytes -= cap(b)
	p.bytes -= cap(b)
	return b
}

package msgstore

import (
	"slices"

	"weir/spec/assert"
)

// LargeBytesDefault is the default of IndexOptions.LargeBytes.
const LargeBytesDefault = 2 << 10

// memory holds the newest bytes of a block, from base to its end: first the immutable parts, then data, which grows. A large payload is a
// part of its own and aliases the buffer in which it arrived.
type memory struct {
	base  int    // offset in the block of the first byte that is here
	tail  int    // offset of data[0]
	parts []part // between base and tail, ascending, without gaps
	held  int    // bytes of parts
	data  []byte
}

// part is a range of a block.
type part struct {
	at    int
	bytes []byte
}

func (p *part) end() int { return p.at + len(p.bytes) }

// end is the offset after the newest byte.
func (m *memory) end() int { return m.tail + len(m.data) }

// bytes is how much memory it takes.
func (m *memory) bytes() int { return m.held + cap(m.data) }

// drop drops everything.
func (m *memory) drop() { *m = memory{base: m.end(), tail: m.end()} }

// reserve makes room for n more bytes in data. It doubles, up to limit, where append would copy a growing block five times over.
func (m *memory) reserve(n, limit int) {
	if need := len(m.data) + n; need > cap(m.data) {
		m.data = append(make([]byte, 0, max(need, min(max(2*cap(m.data), tailBytesMin), limit))), m.data...)
	}
}

// share appends bytes without copying them.
func (m *memory) share(bytes []byte) {
	if n := len(m.data); n > 0 {
		m.add(m.data[:n:n])
		m.data = m.data[n:] // the rest of it is for what comes next
	}
	m.add(bytes)
}

func (m *memory) add(bytes []byte) {
	m.parts = append(m.parts, part{m.tail, bytes})
	m.held += len(bytes)
	m.tail += len(bytes)
}

// at returns the contiguous bytes starting at an offset, and the following part.
func (m *memory) at(offset int) (bytes, next []byte) {
	if offset >= m.tail {
		return m.data[offset-m.tail:], nil
	}
	i, found := slices.BinarySearchFunc(m.parts, offset, func(p part, offset int) int { return p.at - offset })
	if !found {
		i--
	}
	assert.True(i >= 0 && offset < m.parts[i].end(), "the offset is in memory", uint64(offset), uint64(m.base))
	if i+1 < len(m.parts) {
		next = m.parts[i+1].bytes
	}
	return m.parts[i].bytes[offset-m.parts[i].at:], next
}

// writes appends the ranges from an offset on. A shared payload goes with the bytes before it, so that every range holds whole
// messages.
func (m *memory) writes(dst []BlockWrite, id BlockID, offset int) []BlockWrite {
	first := len(m.parts)
	for first > 0 && m.parts[first-1].end() > offset {
		first--
	}
	for i := first; i < len(m.parts); i++ {
		p := &m.parts[i]
		skip := max(0, offset-p.at)
		w := BlockWrite{Block: id, Offset: int64(p.at + skip), Bytes: p.bytes[skip:], cached: true}
		if i+1 < len(m.parts) {
			i++
			w.Payload = m.parts[i].bytes
		}
		dst = append(dst, w)
	}
	if skip := max(0, offset-m.tail); skip < len(m.data) {
		dst = append(dst, BlockWrite{Block: id, Offset: int64(m.tail + skip), Bytes: m.data[skip:len(m.data):len(m.data)], cached: true})
	}
	return dst
}

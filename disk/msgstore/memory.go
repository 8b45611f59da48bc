package msgstore

import (
	"slices"

	"weir/spec/assert"
)

// LargeBytesDefault is the default of IndexOptions.LargeBytes.
const LargeBytesDefault = 2 << 10

// memory holds the newest bytes of a block, from base to its end: first the immutable parts, then data, which grows.
type memory struct {
	base  int    // offset in the block of the first byte that is here
	tail  int    // offset of data[0]
	parts []part // between base and tail, ascending, without gaps
	held  int    // memory of parts
	data  []byte
}

// part is a range of a block with whole messages. If the last of them has a large payload, that follows bytes and aliases the buffer in
// which it arrived.
type part struct {
	at             int
	bytes, payload []byte
	unsummed       int // as in BlockWrite
}

func (p *part) end() int { return p.at + len(p.bytes) + len(p.payload) }

// end is the offset after the newest byte.
func (m *memory) end() int { return m.tail + len(m.data) }

// bytes is how much memory it takes.
func (m *memory) bytes() int { return m.held + cap(m.data) }

// drop drops everything.
func (m *memory) drop() { *m = memory{base: m.end(), tail: m.end()} }

// grow makes room for n more bytes in data, which stays in one piece. It doubles, up to limit, where append would copy a growing block
// five times over.
func (m *memory) grow(n, limit int) {
	if need := len(m.data) + n; need > cap(m.data) {
		m.data = append(make([]byte, 0, max(need, m.doubled(limit))), m.data...)
	}
}

func (m *memory) doubled(limit int) int { return min(max(2*cap(m.data), tailBytesMin), limit) }

// reserve is like grow, but copies nothing: data that is full becomes a part. It must be called between two messages.
func (m *memory) reserve(n, limit int) {
	if len(m.data)+n <= cap(m.data) {
		return
	}
	next := make([]byte, 0, max(n, m.doubled(limit-len(m.data))))
	if len(m.data) > 0 {
		m.share(nil, 0)
		m.held += cap(m.data) // the unused rest stays in memory with the part
	}
	m.data = next
}

// share ends data with the payload of its last message, without copying that. unsummed is as in BlockWrite.
func (m *memory) share(payload []byte, unsummed int) {
	n := len(m.data)
	m.parts = append(m.parts, part{m.tail, m.data[:n:n], payload, unsummed})
	m.held += n + len(payload)
	m.tail += n + len(payload)
	m.data = m.data[n:] // the rest of it is for what comes next
}

// at returns the contiguous bytes starting at the offset of a message, and the shared payload that follows them.
func (m *memory) at(offset int) (bytes, payload []byte) {
	if offset >= m.tail {
		return m.data[offset-m.tail:], nil
	}
	i, found := slices.BinarySearchFunc(m.parts, offset, func(p part, offset int) int { return p.at - offset })
	if !found {
		i--
	}
	assert.True(i >= 0 && offset < m.parts[i].end(), "the offset is in memory", uint64(offset), uint64(m.base))
	p := &m.parts[i]
	return p.bytes[offset-p.at:], p.payload
}

// writes appends the ranges from the offset of a message on. Every range holds whole messages.
func (m *memory) writes(dst []BlockWrite, id BlockID, offset int) []BlockWrite {
	first := len(m.parts)
	for first > 0 && m.parts[first-1].end() > offset {
		first--
	}
	dst = slices.Grow(dst, len(m.parts)-first)
	for _, p := range m.parts[first:] {
		skip := max(0, offset-p.at)
		dst = append(dst, BlockWrite{
			Block: id, Offset: int64(p.at + skip), Bytes: p.bytes[skip:], Payload: p.payload, cached: true, unsummed: p.unsummed,
		})
	}
	if skip := max(0, offset-m.tail); skip < len(m.data) {
		dst = append(dst, BlockWrite{Block: id, Offset: int64(m.tail + skip), Bytes: m.data[skip:len(m.data):len(m.data)], cached: true})
	}
	return dst
}

package stream

import (
	"weir/model/fields"
	"weir/model/marks"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// crossingLists is the number of lists among which crossings divides the runs. Each list is a section of the checkpoint.
const crossingLists = 64

// crossings holds the marks of the leaf queues from which the stream has taken MQTT messages; see package marks. Unlike the duplicate
// window, a mark does not expire, so a message is stored once however long its sender has been away.
type crossings struct {
	dirty *section.Dirty
	// lists is nil until the first mark, as it stays in most streams.
	lists []marks.List
}

func (c *crossings) passed(p marks.Position) bool {
	if c.lists == nil {
		return p.Number == 0
	}
	return c.lists[p.Run%crossingLists].Passed(p)
}

func (c *crossings) list(number uint64) *marks.List {
	if c.lists == nil {
		c.lists = make([]marks.List, crossingLists)
	}
	return &c.lists[number]
}

func (c *crossings) advance(p marks.Position) {
	c.list(p.Run % crossingLists).Advance(p)
	c.dirty.Add(section.Crossings | p.Run%crossingLists)
}

func (c *crossings) digest(h uint64) uint64 {
	if c.lists == nil {
		return h
	}
	var sum uint64
	for i := range c.lists {
		sum += c.lists[i].Sum()
	}
	return digest.Mix(h, sum)
}

func (c *crossings) appendSections(dst []uint64) []uint64 {
	for i := range c.lists {
		if c.lists[i].Len() > 0 {
			dst = append(dst, section.Crossings|uint64(i))
		}
	}
	return dst
}

func (c *crossings) appendSection(dst []byte, number uint64) (_ []byte, exists bool) {
	if number >= uint64(len(c.lists)) || c.lists[number].Len() == 0 {
		return dst, false
	}
	return c.lists[number].Append(dst), true
}

func (c *crossings) readSection(r *fields.Reader, number uint64) {
	if number >= crossingLists || c.list(number).Len() > 0 {
		r.Fail()
		return
	}
	*c.list(number) = marks.ReadList(r)
}

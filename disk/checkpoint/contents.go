package checkpoint

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
)

// sharedBytesMin is how much of a piece of the file must be current sections for these to stay in it. Copying each would make a large load
// half as long again, but one that stays keeps the whole piece in memory.
const sharedBytesMin = readBytes / 8 * 7

// Allocator provides the memory that a checkpoint is loaded into.
type Allocator interface {
	// Allocate returns a new slice of a length, which is about to be filled and may be kept for long.
	Allocate(bytes int) []byte
}

// heap is the Allocator that does nothing special.
type heap struct{}

func (heap) Allocate(bytes int) []byte { return make([]byte, bytes) }

// contents collects the data of the sections while a file is parsed.
type contents struct {
	memory Allocator
	pieces []piece // in the order of the file
}

// piece is a buffer of the reader.
type piece struct {
	off      int64
	sections []loadedSection // those that were found in it, at least one
	bytes    int             // of the frames of those that are current
	copied   bool            // they no longer refer to the buffer
}

// loadedSection is the frame of a section. Its Data is nil once it has been superseded.
type loadedSection struct {
	Section
	off  int64
	size int
}

// add takes the next section of the file. Its data lies in the buffer that was read at pieceOff.
func (c *contents) add(s loadedSection, pieceOff int64) {
	if n := len(c.pieces); n == 0 {
		c.pieces = append(c.pieces, piece{off: pieceOff})
	} else if last := &c.pieces[n-1]; last.off != pieceOff {
		last.releaseIfSparse()
		c.pieces = append(c.pieces, piece{off: pieceOff, sections: make([]loadedSection, 0, len(last.sections)*9/8)})
	}
	p := &c.pieces[len(c.pieces)-1]
	p.sections = append(p.sections, s)
	p.bytes += s.size
}

// drop forgets the section whose frame is at an offset.
func (c *contents) drop(off int64) {
	in := sort.Search(len(c.pieces), func(i int) bool { return c.pieces[i].sections[0].off > off }) - 1
	p := &c.pieces[in]
	p.drop(sort.Search(len(p.sections), func(i int) bool { return p.sections[i].off >= off }))
	if in < len(c.pieces)-1 { // the last may get more sections
		p.releaseIfSparse()
	}
}

func (p *piece) drop(i int) {
	p.sections[i].Data = nil
	p.bytes -= p.sections[i].size
}

// releaseIfSparse copies the sections out of a buffer that they do not fill.
func (p *piece) releaseIfSparse() {
	if p.copied || p.bytes >= sharedBytesMin {
		return
	}
	p.copied = true
	for i := range p.sections {
		p.sections[i].Data = bytes.Clone(p.sections[i].Data)
	}
}

// finish returns the current sections of a file whose last commit ends at an offset, ascending by id.
func (c *contents) finish(end int64) []Section {
	for at := range c.pieces {
		p := &c.pieces[at]
		for i := len(p.sections) - 1; i >= 0 && p.sections[i].off >= end; i-- {
			p.drop(i)
		}
		p.releaseIfSparse()
	}
	// Callers put the kind of a section into the top byte of its id, and mostly write those of one kind in order. Grouped by that byte,
	// they leave little to sort.
	const kindShift = 56
	var next [1 << (64 - kindShift)]int
	for s := range c.current {
		next[s.ID>>kindShift]++
	}
	total := 0
	for kind, count := range next {
		next[kind] = total
		total += count
	}
	sections := make([]Section, total)
	for s := range c.current {
		sections[next[s.ID>>kindShift]] = s
		next[s.ID>>kindShift]++
	}
	slices.SortFunc(sections, func(a, b Section) int { return cmp.Compare(a.ID, b.ID) })
	return sections
}

// current yields the sections that have not been dropped.
func (c *contents) current(yield func(Section) bool) {
	for _, p := range c.pieces {
		for _, s := range p.sections {
			if s.Data != nil && !yield(s.Section) {
				return
			}
		}
	}
}

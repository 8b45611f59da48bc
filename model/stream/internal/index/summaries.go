package index

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"weir/model/seqset"
	"weir/model/stream/internal/section"
)

// A checkpoint has the tallies chunk by chunk, and the index subject by subject. They are moved in tiles of so many chunks and subject IDs:
// appending to each of thousands of lists in turn would miss the processor's caches every time.
const (
	tileChunks   = 32
	tileSubjects = 16
)

// readTally decodes the tally at the start of data, which is from the summary of a chunk.
func readTally(data []byte, chunk uint64) (id uint32, t tally) {
	fixed := (*[talliedBytes]byte)(data)
	first, last := binary.LittleEndian.Uint16(fixed[4:]), binary.LittleEndian.Uint16(fixed[6:])
	t = tally{first: chunk*chunkSeqs + uint64(first), span: uint32(last - first), count: uint32(binary.LittleEndian.Uint16(fixed[8:])) + 1}
	return binary.LittleEndian.Uint32(fixed[:]), t
}

// addTallies gives the subjects the tallies of all summaries.
func (l *Loader) addTallies() error {
	if len(l.tallies) == 0 {
		return nil
	}
	x, chunks := l.index, slices.Sorted(maps.Keys(l.tallies))
	l.lastSummary = chunks[len(chunks)-1]
	counts := make([]uint32, x.Subjects.next)
	for _, chunk := range chunks {
		if err := l.checkTallies(chunk, counts); err != nil {
			return err
		}
	}
	lists := make([]*tallied, len(counts))
	for id, count := range counts {
		if count > 0 {
			lists[id] = &tallied{pages: &x.pages, id: uint32(id), tallies: make([]tally, 0, count)}
			x.Subjects.row(uint32(id)).seqs.tallied = lists[id]
		}
	}
	for some := range slices.Chunk(chunks, tileChunks) {
		l.moveTallies(some, lists)
	}
	return nil
}

// checkTallies checks the form of a chunk's tallies, notes their subjects and their sum, and adds one to the count of each subject.
func (l *Loader) checkTallies(chunk uint64, counts []uint32) error {
	x, data := l.index, l.tallies[chunk]
	ids, messages := new(seqset.Set), 0
	end := min(x.last, chunk*chunkSeqs+chunkSeqs-1)
	from := binary.LittleEndian.Uint32(data) // [from, next) are consecutive IDs that ids lacks
	next := from
	for ; len(data) >= talliedBytes; data = data[talliedBytes:] {
		id, t := readTally(data, chunk)
		if id < next || id >= x.Subjects.next || counts[id] == 0 && !x.Subjects.taken(id) || t.last() > end {
			return fmt.Errorf("%w: the summary of chunk %d has a wrong tally of subject %d", section.ErrMalformed, chunk, id)
		}
		if id > next {
			ids.AddRange(uint64(from), uint64(next-1))
			from = id
		}
		next = id + 1
		counts[id]++
		messages += int(t.count)
	}
	ids.AddRange(uint64(from), uint64(next-1))
	x.talliedIn[chunk] = ids
	l.counted[chunk] = messages
	return nil
}

// moveTallies appends the tallies of up to tileChunks ascending chunks to the lists of their subjects.
func (l *Loader) moveTallies(chunks []uint64, lists []*tallied) {
	var left [tileChunks][]byte
	for i, chunk := range chunks {
		left[i] = l.tallies[chunk]
	}
	for lowest := uint32(0); lowest != NoSubject; {
		end := uint64(lowest) + tileSubjects
		lowest = NoSubject
		for i, chunk := range chunks {
			data := left[i]
			for ; len(data) >= talliedBytes; data = data[talliedBytes:] {
				id, t := readTally(data, chunk)
				if uint64(id) >= end {
					lowest = min(lowest, id)
					break
				}
				list := lists[id]
				list.tallies = append(list.tallies, t)
				list.count += uint64(t.count)
			}
			left[i] = data
		}
	}
}

// Package once remembers which deliveries of consumers have had their effect on a stream; see header.Once.
//
// A worker gets a message again if it dies between its write and its ack. So the worker names the delivery in its write, and the stream
// checks and records that name in the command that stores the write. No clock and no other stream takes part.
//
// An input is a message as one reader has got it, and a reader is a stream name, a consumer name and a label. An input is known by its
// timestamp and its sequence, which are in the ack subject of each delivery. They stay the same through redeliveries, resets and restores.
// The sequence alone would not do, because a stream that is created again or restored gives its sequences to other messages.
//
// The table is bounded. A reader forgets its oldest inputs, and from then on refuses every unknown input that could be one of them.
package once

import (
	"container/heap"
	"slices"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

const (
	// ReaderInputsMax is how many inputs of one reader a stream remembers.
	ReaderInputsMax = 1 << 20
	// StreamInputsMax is how many inputs it remembers in all. Beyond that, the reader with the most inputs forgets.
	StreamInputsMax = 4 * ReaderInputsMax
	// ReadersMax bounds the readers of a stream. None is ever dropped, because its inputs would then pass for new ones.
	ReadersMax = 1 << 16
)

// Bounds returns ReaderInputsMax and StreamInputsMax at a scale. A simulation must cross them with a few dozen messages.
func Bounds(scale consumer.Scale) (perReader, perStream int) {
	perReader = ReaderInputsMax
	if scale > 0 {
		perReader = scale.Of(ReaderInputsMax / 16)
	}
	return perReader, perReader * (StreamInputsMax / ReaderInputsMax)
}

// Table holds the readers of one stream.
type Table struct {
	dirty *section.Dirty
	// perReader and perStream are the Bounds, and splitAt is chunkRowsMax at their scale.
	perReader, perStream, splitAt int

	// readers are in the order of their numbers, and byName and largest hold the same ones. The maps are nil in most streams.
	readers []*reader
	byName  map[string]*reader
	largest bySize
	// chunks has the chunks of all readers, by their IDs.
	chunks map[uint64]*chunk

	// inputs is the sum of the readers' counts, and nameBytes that of the lengths of their names.
	inputs, nameBytes int
	// sum adds up the hashes of all readers and rows.
	sum uint64
}

// New returns an empty table.
func New(dirty *section.Dirty, scale consumer.Scale) Table {
	t := Table{dirty: dirty}
	t.perReader, t.perStream = Bounds(scale)
	t.splitAt = max(min(chunkRowsMax, t.perReader/2), 2)
	return t
}

// Check decides about a write that names inputs. If the write repeats an earlier one, Check returns the sequence of that. If it returns
// neither a sequence nor an error, none of the inputs has had its effect, and Record may follow.
//
// Until the table is cleared, a write that Check has stopped stays stopped: its inputs can only change from remembered to too old.
func (t *Table) Check(w *Write) (original uint64, _ *jsapi.Error) {
	if w.invalid != "" {
		return 0, jsapi.CodeOnceInvalid.With(w.invalid)
	}

	done, strangers, otherSubject := 0, 0, false
	for i := range w.claims {
		c := &w.claims[i]
		r := t.byName[string(w.name(c))]
		if r == nil {
			strangers++
			continue
		}
		remembered, found := r.find(&c.row)
		switch {
		case found:
			done++
			original = max(original, remembered[colOutput])
			c.repeats = remembered[colSubject] == c.row[colSubject]
			otherSubject = otherSubject || !c.repeats
		case r.forgotten.covers(&c.row):
			return 0, jsapi.CodeOnceTooOld.Err()
		}
	}

	switch {
	case otherSubject && !w.repeatsEveryDone(t):
		// This is a second output of the input, and not a repetition. Calling it a duplicate would lose it without a word.
		return 0, jsapi.CodeOnceOtherSubject.Err()
	case done > 0 && done < len(w.claims):
		return 0, jsapi.CodeOncePartlyDone.Err()
	case len(t.readers)+strangers > ReadersMax && len(t.readers)+w.newReaders(t) > ReadersMax:
		return 0, jsapi.CodeOnceTooManyReaders.Err()
	}
	return original, nil
}

// Record remembers the inputs of a write that has passed Check. output is the sequence in its PubAck.
func (t *Table) Record(w *Write, output uint64) {
	assert.True(output > 0, "a write has a sequence")
	for i := range w.claims {
		c := &w.claims[i]
		c.row[colOutput] = output
		t.add(t.reader(w.name(c)), &c.row)
	}
}

// reader returns the reader with a name, and creates it if there is none.
func (t *Table) reader(name []byte) *reader {
	if r := t.byName[string(name)]; r != nil {
		return r
	}
	assert.True(len(t.readers) < ReadersMax, "a stream has a bounded number of readers")
	r := &reader{name: string(name), number: uint64(len(t.readers))}
	t.readers = append(t.readers, r)
	t.register(r)
	t.dirty.Add(section.Once | r.section())
	return r
}

// register derives what the table keeps about a reader without rows.
func (t *Table) register(r *reader) {
	if t.byName == nil {
		t.byName = map[string]*reader{}
	}
	t.byName[r.name] = r
	heap.Push(&t.largest, r)
	r.nameHash = digest.Text(r.name)
	t.nameBytes += len(r.name)
	t.sum += r.hash()
}

// add remembers an input, unless it is remembered already, and enforces the bounds.
func (t *Table) add(r *reader, input *row) {
	if r.count == 0 {
		t.newChunk(r, 0).fill([]row{*input}, 0)
	} else if !t.insert(r, input) {
		return
	}
	t.sum += r.hashRow(input)
	t.count(r, 1)

	switch {
	case r.count > t.perReader:
		t.forgetOldest(r)
	case t.inputs > t.perStream:
		t.forgetOldest(t.largest[0])
	}
}

// insert puts a row into its chunk. It returns false if the input is there already.
func (t *Table) insert(r *reader, input *row) bool {
	place := r.place(input)
	c := r.chunks[place]
	index, found := c.search(input)
	if found {
		return false
	}
	c.insert(index, input)
	t.dirty.Add(section.Once | c.id)

	if c.count >= t.splitAt {
		// Only the last chunk is sure to fill up again.
		spare := 0
		if place == len(r.chunks)-1 {
			spare = c.count / 2
		}
		c.split(t.newChunk(r, place+1), spare)
	}
	return true
}

// newChunk adds a chunk at a place among those of a reader. The caller must fill it.
func (t *Table) newChunk(r *reader, place int) *chunk {
	r.serial++
	assert.True(r.serial <= serialMask, "the chunks of a reader have distinct numbers", r.number)
	c := &chunk{id: r.section() | r.serial}
	r.chunks = slices.Insert(r.chunks, place, c)
	t.keep(c)
	t.dirty.Add(section.Once | r.section())
	t.dirty.Add(section.Once | c.id)
	return c
}

func (t *Table) keep(c *chunk) {
	if t.chunks == nil {
		t.chunks = map[uint64]*chunk{}
	}
	t.chunks[c.id] = c
}

// count notes that a reader has gained or lost inputs.
func (t *Table) count(r *reader, change int) {
	r.count += change
	t.inputs += change
	heap.Fix(&t.largest, r.rank)
}

// forgetOldest removes the lowest input of a reader.
func (t *Table) forgetOldest(r *reader) {
	c := r.chunks[0]
	t.extendHorizon(r, horizon{reached: true, time: c.first[colTime], seq: c.first[colSeq]})
	t.sum -= r.hashRow(&c.first)
	t.count(r, -1)

	t.dirty.Add(section.Once | c.id)
	if c.dropFirst(); c.count == 0 {
		r.chunks = slices.Delete(r.chunks, 0, 1)
		delete(t.chunks, c.id)
	}
}

// extendHorizon makes the horizon of a reader cover all that h covers.
func (t *Table) extendHorizon(r *reader, h horizon) {
	if !h.reached {
		return
	}
	t.sum -= r.hash()
	r.forgotten = horizon{reached: true, time: max(r.forgotten.time, h.time), seq: max(r.forgotten.seq, h.seq)}
	t.sum += r.hash()
	t.dirty.Add(section.Once | r.section())
}

// Clear forgets all readers, so that every input counts as new.
func (t *Table) Clear() {
	t.dirty.AddAll(t.Sections(nil))
	*t = Table{dirty: t.dirty, perReader: t.perReader, perStream: t.perStream, splitAt: t.splitAt}
}

// Digest mixes the table into h. An empty table leaves h unchanged.
func (t *Table) Digest(h uint64) uint64 {
	if len(t.readers) == 0 {
		return h
	}
	return digest.Mix(h, t.sum)
}

// EstimateMemory returns about how many bytes the table takes.
func (t *Table) EstimateMemory() int64 {
	const inputBytes, readerBytes = 14, 300
	return int64(t.inputs*inputBytes + len(t.readers)*readerBytes + t.nameBytes)
}

// Package dedup implements the duplicate window of a stream: the IDs (Nats-Msg-Id) of recently stored messages, with checksums
// of their payloads.
//
// Times are Unix nanoseconds from the replicated log and decrease only by StepClock.
package dedup

import (
	"crypto/sha256"
	"encoding/binary"
	"sort"
	"time"

	"weir/model/deadline"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
	"weir/spec/assert"
)

const (
	// EntriesMax bounds the IDs that a stream remembers. Beyond it a publish with an ID is rejected, rather than accepted without
	// deduplication.
	EntriesMax = 1 << 24
	// chunkLen is the number of entries in one chunk of the queue, and in one checkpoint section.
	chunkLen = 1024
	// evictMax bounds the expired entries that one insertion evicts. It exceeds one so that the window shrinks while in use, and is
	// small so that no single publish pays for an earlier burst.
	evictMax = 16
	// shrinkMin is the size below which the index is not rebuilt to release memory.
	shrinkMin = 4096
)

// Key is the first half of the SHA-256 of a message ID. It has a fixed size however long the ID is, and a publisher cannot forge
// the key of somebody else's ID.
type Key [16]byte

// KeyOf returns the key of a message ID.
func KeyOf(id []byte) Key {
	sum := sha256.Sum256(id)
	return Key(sum[:16])
}

// record is one remembered message.
type record struct {
	Identity
	seq  uint64
	time int64
}

func (e *record) hash(ordinal uint64) uint64 {
	lo, hi := binary.LittleEndian.Uint64(e.Key[:8]), binary.LittleEndian.Uint64(e.Key[8:])
	return digest.Mix(digest.Mix(lo, hi^e.content), digest.Mix(ordinal, digest.Mix(e.seq, uint64(e.time))))
}

// Window remembers message IDs for a configured duration.
//
// Entries form a queue in insertion order, which is also time order, and are numbered by consecutive ordinals. They are evicted
// lazily: the queue may hold expired entries, which lookups ignore.
type Window struct {
	// Capacity bounds the number of entries. It is EntriesMax except in tests.
	Capacity uint64
	// LastID is the ID of the last stored message, or empty if it had none. It is kept even if the window is disabled.
	LastID string
	// Waited is for how long the commands of the entry that is being applied have waited at the leader. IDs hold that much longer for
	// them, so that a retry is judged by the time of its arrival. It is 0 between entries, and so is no part of the state.
	Waited int64

	duration int64
	// chunks[i] holds the ordinals from (firstChunk+i)*chunkLen.
	chunks     [][]record
	firstChunk uint64
	// The queue holds the ordinals [first, next).
	first, next uint64
	// index maps a slot to its newest ordinal.
	index map[Key]uint64
	// copies is the number of entries that are copies.
	copies int
	// indexMax is the peak size of index since it was built. Go maps never shrink.
	indexMax int
	// sum is the digest of the entries.
	sum   uint64
	dirty *section.Dirty
}

// New returns an empty window. It is disabled until SetDuration is called.
func New(dirty *section.Dirty) *Window {
	return &Window{index: make(map[Key]uint64), Capacity: EntriesMax, dirty: dirty}
}

// SetDuration sets for how long IDs are remembered. A duration of 0 disables the window and empties it.
func (w *Window) SetDuration(duration time.Duration, now int64) {
	// Evict first: a longer duration must not revive IDs that have already expired.
	w.Evict(now, EntriesMax)
	w.duration = int64(duration)
	if duration == 0 {
		w.dirty.AddAll(w.Sections(nil))
		w.first = w.next
		w.chunks, w.index, w.indexMax, w.copies, w.sum = nil, make(map[Key]uint64), 0, 0, 0
	}
}

// Enabled reports whether the stream deduplicates.
func (w *Window) Enabled() bool { return w.duration > 0 }

// Len returns the number of entries, including expired ones that are not evicted yet.
func (w *Window) Len() uint64 { return w.next - w.first }

func (w *Window) at(ordinal uint64) *record {
	return &w.chunks[ordinal/chunkLen-w.firstChunk][ordinal%chunkLen]
}

// Find returns the sequence of the message within the window that m repeats.
func (w *Window) Find(m Identity, now int64) (seq uint64, ok bool) {
	if direct := w.unexpired(m.Key, now); direct != nil && (!m.isCopy() || direct.asCopy() == m) {
		return direct.seq, true
	}
	if w.copies == 0 { // most streams have none, and save the second lookup
		return 0, false
	}
	if copied := w.unexpired(m.asCopy().slot(), now); copied != nil {
		return copied.seq, true
	}
	return 0, false
}

// unexpired returns the newest entry in a slot of the index, or nil if there is none within the window.
func (w *Window) unexpired(slot Key, now int64) *record {
	ordinal, ok := w.index[slot]
	if !ok || w.expired(w.at(ordinal), now) {
		return nil
	}
	return w.at(ordinal)
}

func (w *Window) expired(entry *record, now int64) bool { return now-w.Waited-entry.time >= w.duration }

// isIndexed reports whether a slot of the index leads to the entry with an ordinal.
func (w *Window) isIndexed(slot Key, ordinal uint64) bool {
	indexed, ok := w.index[slot]
	return ok && indexed == ordinal
}

// ErasePayload forgets the checksum of the message at seq, from which a short payload could be recovered. The ID of a direct publish still
// stops its retries, but no copy is taken for a duplicate of the message any more.
func (w *Window) ErasePayload(seq uint64) {
	if w.Len() == 0 {
		return
	}
	// The checkpoint of the first chunk may still have the checksum, even if its entry has been evicted.
	w.dirty.Add(section.Dedup | w.firstChunk)

	ordinal := w.first + uint64(sort.Search(int(w.Len()), func(i int) bool { return w.at(w.first+uint64(i)).seq >= seq }))
	if ordinal < w.next && w.at(ordinal).seq == seq {
		w.eraseChecksum(ordinal)
	}
}

// ErasePayloads is ErasePayload for all messages for whose sequences erased returns true. It looks at every entry. The caller must rewrite
// the first chunk, whose checkpoint may still have evicted entries.
func (w *Window) ErasePayloads(erased func(seq uint64) bool) {
	for ordinal := w.first; ordinal < w.next; ordinal++ {
		if entry := w.at(ordinal); entry.content&knownFlag != 0 && erased(entry.seq) {
			w.eraseChecksum(ordinal)
		}
	}
}

func (w *Window) eraseChecksum(ordinal uint64) {
	entry := w.at(ordinal)
	if entry.isCopy() && w.isIndexed(entry.slot(), ordinal) {
		delete(w.index, entry.slot())
	}
	w.sum -= entry.hash(ordinal)
	entry.content &= copyFlag
	w.sum += entry.hash(ordinal)
	w.dirty.Add(section.Dedup | ordinal/chunkLen)
}

// Full reports whether there is no room for one more entry after the reserved ones.
func (w *Window) Full(now int64, reserved int) bool {
	if w.Len()+uint64(reserved) < w.Capacity {
		return false
	}
	// A full window gets no insertions, which normally do the evicting. Without this it would stay full until its newest ID expires.
	w.Evict(now, evictMax)
	return w.Len()+uint64(reserved) >= w.Capacity
}

// Insert records that a message was stored at seq, and evicts a few expired entries. A copy must not repeat a message in the window.
func (w *Window) Insert(m Identity, seq uint64, now int64) {
	w.Evict(now, evictMax)
	w.put(record{Identity: m, seq: seq, time: now})
}

func (w *Window) put(entry record) {
	ordinal := w.next
	if w.Len() == 0 {
		w.chunks, w.firstChunk = w.chunks[:0], ordinal/chunkLen
	}
	if ordinal/chunkLen-w.firstChunk == uint64(len(w.chunks)) {
		// Most windows stay small, so the first chunk of a stream grows as needed.
		w.chunks = append(w.chunks, make([]record, ordinal%chunkLen, min(ordinal+1, chunkLen)))
	}
	w.next++
	last := &w.chunks[len(w.chunks)-1]
	*last = append(*last, entry)
	if entry.isFindable() {
		w.index[entry.slot()] = ordinal
	}
	if entry.isCopy() {
		w.copies++
	}
	w.indexMax = max(w.indexMax, len(w.index))
	w.sum += entry.hash(ordinal)
	w.dirty.Add(section.Dedup | ordinal/chunkLen)
}

// Evict removes up to limit expired entries, oldest first, and returns how many it removed.
func (w *Window) Evict(now int64, limit int) int {
	count := 0
	for ; count < limit && w.first < w.next; count++ {
		entry := w.at(w.first)
		if !w.expired(entry, now) {
			break
		}
		w.sum -= entry.hash(w.first)
		// A later publish may have stored the id again: then the index points to the newer entry.
		if w.index[entry.slot()] == w.first {
			delete(w.index, entry.slot())
		}
		if entry.isCopy() {
			w.copies--
		}
		w.first++
		if w.first%chunkLen == 0 {
			w.dirty.Add(section.Dedup | w.firstChunk)
			w.chunks[0] = nil
			w.chunks = w.chunks[1:]
			w.firstChunk++
		}
	}
	if w.Len() == 0 && len(w.chunks) > 0 {
		w.dirty.Add(section.Dedup | w.firstChunk)
		w.chunks = nil
	}
	w.shrinkIndex()
	return count
}

// StepClock corrects the times of the entries after a step of the stream's clock.
func (w *Window) StepClock(step deadline.Step) {
	for ordinal := w.first; ordinal < w.next; ordinal++ {
		entry := w.at(ordinal)
		w.sum -= entry.hash(ordinal)
		entry.time = step.Time(entry.time)
		w.sum += entry.hash(ordinal)
	}
	w.dirty.AddAll(w.Sections(nil))
}

// shrinkIndex rebuilds the index once it is much smaller than its peak. The cost is amortized over the evictions since then.
func (w *Window) shrinkIndex() {
	if w.indexMax < shrinkMin || len(w.index) > w.indexMax/8 {
		return
	}
	rebuilt := make(map[Key]uint64, len(w.index))
	for ordinal := w.first; ordinal < w.next; ordinal++ {
		if slot := w.at(ordinal).slot(); w.isIndexed(slot, ordinal) {
			rebuilt[slot] = ordinal
		}
	}
	assert.True(len(rebuilt) == len(w.index), "rebuilt index holds the same keys", uint64(len(rebuilt)))
	w.index, w.indexMax = rebuilt, len(rebuilt)
}

// Deadline returns when the newest entry expires, so that an idle stream can release the memory. It is 0 for an empty window.
func (w *Window) Deadline() int64 {
	if w.Len() == 0 {
		return 0
	}
	return deadline.After(w.at(w.next-1).time, w.duration)
}

// Digest returns a hash of the entries.
func (w *Window) Digest() uint64 { return digest.Mix(w.sum, digest.Mix(w.first, w.next)) }

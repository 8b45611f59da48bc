package admit

import (
	"math"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
)

// If limits counted the whole size of each message, the owner of a full store could neither renew a key nor delete one. So a message counts
// only with what it adds after the messages that it displaces are gone.
//
// That is not enough for a delete marker, which can be larger than the value that it deletes, or can go into the key's history beside that
// value. Markers may therefore exceed a limit. They cannot do so for ever, because only a key that exists can be deleted in this way.
//
// The same goes for the renewal of a lock. It names the previous revision in its header, and so grows whenever that number gains a digit.

const (
	// MarkerBytesMax is the largest header of a message that counts as the delete marker of a key. It is also how much the metadata of an
	// object may grow when the object is deleted, and the size of the largest message that counts as the renewal of a lock.
	MarkerBytesMax = 256
	// LookaheadMax bounds the stored messages of which Growth takes the smallest.
	LookaheadMax = 256

	// The overdraft by which markers may exceed a limit is this part of the limit, or the minimum if that is more.
	overdraftShare    = 16
	overdraftBytesMin = 1 << 20
	overdraftMsgsMin  = 1 << 14
)

// Growth is what a message adds to a stream, less what it displaces. It is zero for a message that needs no room.
type Growth struct {
	Msgs, Bytes uint64
	// Doubtful is the part of the message's size that Bytes leaves out, but that it adds all the same if it displaces nothing. It is 0 if
	// the displacement is certain, as it always is in the state machine.
	Doubtful uint64
	// Marker is set if the message deletes a key or an object that exists, or renews a lock, and so may use the overdraft of a limit.
	Marker bool
	// RollsUp is set if the figures count on a rollup of several messages, or of the whole stream.
	RollsUp bool
}

// ByteLimit returns the limit in bytes that the message is held to, given the configured one. A limit that is not positive stays as it is.
func (g Growth) ByteLimit(limit int64) int64 { return g.withOverdraft(limit, overdraftBytesMin) }

func (g Growth) withOverdraft(limit, least int64) int64 {
	if !g.Marker || limit <= 0 {
		return limit
	}
	overdraft := max(limit/overdraftShare, least)
	return limit + min(overdraft, math.MaxInt64-limit)
}

// Growth returns what storing a message with an accounted size adds to the stream. The result errs on the high side: a rollup of a subject
// with wildcards, for example, counts only the messages with exactly that subject.
//
// ahead is the number of unknown messages that will be stored first. The state machine has none, but a leader has those that it has proposed.
func (c *Checker) Growth(p *Message, size uint64, ahead int) Growth {
	var stored *index.Messages // of the message's subject
	if id := c.index.Subjects.Find(p.Subject); id != index.NoSubject {
		stored = c.index.Subjects.Seqs(id)
	}

	rollsUp := len(p.Fields.Rollup) > 0
	deletesKey := stored != nil && c.isKeyMarker(p)
	if deletesKey && (rollsUp || c.config.MaxMsgsPerSubject == 1) {
		// Only the marker will be left of the key, so that repeating it adds nothing. It needs no overdraft, which could be used up.
		return Growth{}
	}

	msgs, bytes := c.displaced(p, stored, size, ahead)
	growth := Growth{Msgs: 1 - min(msgs, 1), Bytes: size - min(bytes, size)}
	growth.RollsUp = msgs > 1 || header.EqualFold(p.Fields.Rollup, header.RollupAll)
	mayDeleteObject := stored != nil && rollsUp && growth.Bytes <= MarkerBytesMax
	deletesObject := mayDeleteObject && c.objectMetadata(p).Deleted
	growth.Marker = deletesKey || deletesObject || c.renewsLock(p, stored)
	return growth
}

// renewsLock reports whether a message is a small compare-and-set that replaces a value of its key. stored may be nil.
func (c *Checker) renewsLock(p *Message, stored *index.Messages) bool {
	history := c.config.MaxMsgsPerSubject
	replaces := stored != nil && history > 0 && stored.Len() >= uint64(history)
	sentBytes := len(p.Header) + len(p.Payload) - int(p.inheritedBytes)
	small := sentBytes <= MarkerBytesMax
	return replaces && small && len(header.Get(p.Header, header.ExpectedLastSubjectSeq)) > 0
}

// isKeyMarker reports whether a message is the delete or the purge of a key-value bucket.
func (c *Checker) isKeyMarker(p *Message) bool {
	if c.config.MaxMsgsPerSubject <= 0 || len(p.Payload) > 0 || len(p.Header) > MarkerBytesMax {
		return false
	}
	operation := header.Get(p.Header, header.KVOperation)
	return string(operation) == header.KVDelete || string(operation) == header.KVPurge
}

// displaced returns lower bounds of the number and the size of the messages that a new one removes. stored are those of its subject, or nil.
func (c *Checker) displaced(p *Message, stored *index.Messages, size uint64, ahead int) (msgs, bytes uint64) {
	config, x := c.config, c.index
	rollsUp := len(p.Fields.Rollup) > 0
	switch {
	case ahead == 0 && header.EqualFold(p.Fields.Rollup, header.RollupAll):
		return x.Len(), x.Bytes()
	case stored == nil:
	case ahead == 0 && rollsUp:
		return stored.Len(), c.sizeOfOldest(stored.Next, size)
	case rollsUp, config.MaxMsgsPerSubject > 0 && stored.Len() >= uint64(config.MaxMsgsPerSubject):
		// Each message that is ahead may take the place of one of the oldest, and leave the next one to this message.
		return 1, c.smallestOfOldest(stored.Next, ahead+1)
	}
	if config.Discard != jsapi.DiscardOld {
		return 0, 0
	}

	if config.MaxMsgs > 0 && x.Len() >= x.MsgsAllowed(config.MaxMsgs) {
		bytes = c.smallestOfOldest(x.NextUnspared, ahead+1)
	}
	if limit := x.BytesAllowed(config.MaxBytes); config.MaxBytes > 0 && x.Bytes()+size > limit {
		// Whatever is ahead, max_bytes keeps the stream from growing by more than the little that it lacks now.
		bytes = max(bytes, c.sizeOfOldest(x.NextUnspared, x.Bytes()+size-limit))
	}
	return min(bytes, 1), bytes
}

// successor returns the first message of a set at or after a sequence.
type successor func(from uint64) (seq uint64, ok bool)

// sizeOfOldest adds up the sizes of the oldest messages of a set, until the sum is enough or the set ends.
func (c *Checker) sizeOfOldest(next successor, enough uint64) (sum uint64) {
	for seq, ok := uint64(0), true; sum < enough; {
		if seq, ok = next(seq + 1); !ok {
			break
		}
		sum += c.index.AccountedAt(seq)
	}
	return sum
}

// smallestOfOldest returns the size of the smallest among the count oldest messages of a set that is not empty. It returns 0 if these are
// too many to look at.
func (c *Checker) smallestOfOldest(next successor, count int) uint64 {
	smallest := uint64(math.MaxUint64)
	for i, seq, ok := 0, uint64(0), true; i < count; i++ {
		if seq, ok = next(seq + 1); !ok {
			break
		}
		if i == LookaheadMax {
			return 0
		}
		smallest = min(smallest, c.index.AccountedAt(seq))
	}
	return smallest
}

// exceededLimit returns which limit of a stream with the discard policy "new" keeps a message out, or "". before is the growth by the
// earlier messages of its batch.
func (c *Checker) exceededLimit(before, growth Growth) string {
	maxMsgs := growth.withOverdraft(c.config.MaxMsgs, overdraftMsgsMin)
	if maxMsgs > 0 && growth.Msgs > 0 && c.index.Len()+before.Msgs+growth.Msgs > uint64(maxMsgs) {
		return reasonMaxMsgs
	}
	maxBytes := growth.ByteLimit(c.config.MaxBytes)
	if maxBytes > 0 && growth.Bytes > 0 && c.index.Bytes()+before.Bytes+growth.Bytes > uint64(maxBytes) {
		return reasonMaxBytes
	}
	return ""
}

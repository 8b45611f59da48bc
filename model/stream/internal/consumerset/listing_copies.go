package consumerset

import (
	"bytes"
	"slices"
	"strings"

	"weir/model/consumer"
)

const (
	// ListingCopiesMax bounds the copies that one listing needs at a time.
	ListingCopiesMax = 8192
	// StreamCopyBytesMax bounds the memory of the copies of one stream.
	StreamCopyBytesMax = 32 << 20

	// copyOverhead and referenceBytes estimate the bytes for the bookkeeping of a copy, and of each listing that needs it.
	copyOverhead   = 192
	referenceBytes = 8
)

// CopyMemory is the memory of the copies of all streams of a server, in bytes.
type CopyMemory struct{ Used, Limit int }

// Copy is a message that has left the stream, and that listings have yet to send. The state machine has no payloads, so its owner must
// Fill or Revoke each copy; see Locals.TakeNewCopies. The fields are read-only.
type Copy struct {
	Seq uint64
	consumer.Meta
	// Header and Payload are valid if Filled is set.
	Header, Payload []byte
	Filled          bool

	// expiresAt is when the message would have expired, in Unix nanoseconds, or 0 for never.
	expiresAt  int64
	revoked    Fallback
	references int
}

// Bytes returns the memory that the copy takes when it is filled.
func (c *Copy) Bytes() int { return copyOverhead + len(c.Subject) + c.Size }

// Fill stores a clone of the message's bytes, if they are still needed.
func (c *Copy) Fill(header, payload []byte) {
	if c.references > 0 && c.revoked == "" {
		c.Header, c.Payload = bytes.Clone(header), bytes.Clone(payload)
		c.Filled = true
	}
}

// Revoke drops the bytes for good. Each listing that needs them falls back when it gets there.
func (c *Copy) Revoke(cause Fallback) {
	c.revoked = cause
	c.Header, c.Payload = nil, nil
	c.Filled = false
}

// OfExpiredKey reports whether the message has expired as the last value of its key. Such a copy only keeps its place in the listing.
func (c *Copy) OfExpiredKey() bool { return c.revoked == FallbackExpiry }

// Unusable returns why the copy must not be sent at a time in Unix nanoseconds, or "".
func (c *Copy) Unusable(now int64) Fallback {
	if c.expiresAt != 0 && c.expiresAt <= now {
		return FallbackExpiry
	}
	return c.revoked
}

// copyTable holds the copies of one stream, which its listings share.
type copyTable struct {
	bySeq map[uint64]*Copy
	// added are the copies that the owner has not taken yet.
	added  []*Copy
	bytes  int
	server *CopyMemory
}

func (t *copyTable) charge(bytes int) {
	t.bytes += bytes
	t.server.Used += bytes
}

// acquire adds a reference to a copy, which may be new. It reports false if that would exceed the stream's limit or the server's.
func (t *copyTable) acquire(c *Copy, streamLimit int) bool {
	needed := referenceBytes
	if c.references == 0 {
		needed += c.Bytes()
	}
	if t.bytes+needed > streamLimit || t.server.Used+needed > t.server.Limit {
		return false
	}

	if t.bySeq == nil {
		t.bySeq = map[uint64]*Copy{}
	}
	if c.references == 0 {
		t.bySeq[c.Seq] = c
		t.added = append(t.added, c)
	}
	c.references++
	t.charge(needed)
	return true
}

func (t *copyTable) release(seq uint64) {
	c := t.bySeq[seq]
	c.references--
	t.charge(-referenceBytes)
	if c.references == 0 {
		t.charge(-c.Bytes())
		delete(t.bySeq, seq)
	}
	if len(t.bySeq) == 0 {
		t.bySeq = nil // a map never shrinks
	}
}

// trimAdded drops the released copies at the end of added. They are no longer charged, and each listing that reaches a bound during one
// purge would leave its own behind.
func (t *copyTable) trimAdded() {
	n := len(t.added)
	for n > 0 && t.added[n-1].references == 0 {
		n--
	}
	t.added = slices.Delete(t.added, n, len(t.added))
	if n == 0 {
		t.added = nil // the owner will not come to take the array
	}
}

// keep gives the listing a copy of a message that is about to leave the index, or falls back at a bound.
func (g *Listing) keep(seq uint64) {
	s := g.member.set
	if int(g.displaced.Len()) >= s.entry.Scale.Of(ListingCopiesMax) {
		g.FallBack(FallbackMessages)
		return
	}

	c := s.Locals.copies.bySeq[seq]
	if c == nil {
		meta, _ := g.member.Meta(seq)
		meta.Subject = strings.Clone(meta.Subject)
		c = &Copy{Seq: seq, Meta: meta, expiresAt: s.expiresAt(seq)}
	}
	fits := s.Locals.copies.acquire(c, s.entry.Scale.Of(StreamCopyBytesMax))
	if !fits {
		g.FallBack(FallbackMemory)
		return
	}
	g.displaced.Add(seq)
}

// expiresAt returns when a message of the index expires, in Unix nanoseconds, or 0 for never.
func (s *Set) expiresAt(seq uint64) int64 {
	return s.index.ExpiresAt(seq, int64(s.config.MaxAge), s.config.AllowMsgTTL)
}

// HasNewCopies reports whether TakeNewCopies must be called.
func (l *Locals) HasNewCopies() bool { return len(l.copies.added) > 0 }

// TakeNewCopies returns the copies that the last entry has added. Earlier entries have stored their messages, so the message store has
// all of them until the effects of the last entry are carried out.
func (l *Locals) TakeNewCopies() []*Copy {
	added := l.copies.added
	l.copies.added = nil
	return slices.DeleteFunc(added, func(c *Copy) bool { return c.references == 0 || c.OfExpiredKey() })
}

// PendingCopies returns how many pending messages of a consumer have left the stream, and exist only as copies for its listing.
func (l *Locals) PendingCopies(name string) uint64 {
	if at, found := searchName(l.byName, name); found && l.byName[at].listing != nil {
		return l.byName[at].listing.displaced.Len()
	}
	return 0
}

// CopyBytes returns the stream's part of CopyMemory.Used.
func (l *Locals) CopyBytes() int { return l.copies.bytes }

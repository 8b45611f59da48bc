package memfs

import (
	"maps"
	"slices"
	"strings"
)

// When a writeback fails, the cache keeps the sectors and takes them for clean. Readers go on seeing them, even after a kill, a later Sync
// does not write them, and a power loss takes them. What else happens depends on the kernel, the file system and the demand for memory.

// Aftermath is a set of further effects of a failed writeback.
type Aftermath uint8

// The effects.
const (
	// Partial lets each sector reach the device by its own coin.
	Partial Aftermath = 1 << iota
	// Detached concerns the sectors in which the device has no data yet, whether or not they are allocated. Until such a sector has left
	// the cache, writes and syncs of it succeed, but the device keeps zeros. ext4 does this under Linux 6.12.
	Detached
	// Evicted drops the sectors from the cache at once, so that readers see what the device has.
	Evicted
	// EvictedAtKill drops them when the process ends.
	EvictedAtKill
	// Pinned makes the file ignore Evict, as when another program has mapped it.
	Pinned
)

// DrawAftermath returns a keyed set of effects. Eviction is the exception, because it hides Detached.
func DrawAftermath(key uint64) Aftermath {
	cache := [...]Aftermath{0, 0, 0, Evicted, EvictedAtKill, Pinned}
	a := cache[Hash(key, "cache")%uint64(len(cache))]
	if Hash(key, "partial")%3 == 0 {
		a |= Partial
	}
	if Hash(key, "detached")%4 != 0 {
		a |= Detached
	}
	return a
}

// FailWriteback fails the unsynced writes of the files whose names have a prefix, as when the kernel writes them back by itself. The next
// Sync of each such file returns report, which is nil if the failure counts as reported already. It counts no operation.
func (f *FS) FailWriteback(under string, a Aftermath, report error) {
	f.each(func(name string, c *content) {
		if strings.HasPrefix(name, under) && len(c.writes) > 0 {
			f.failWriteback(c, a)
			c.unreported = report
		}
	})
}

func (f *FS) failWriteback(c *content, a Aftermath) {
	c.modify()
	sector := int64(f.opts.SectorBytes)
	pieces := split(c.writes, f.opts.SectorBytes)
	for _, p := range pieces {
		arrives := p.bytes == nil || Hash(f.opts.Seed, "arrives", f.ops, uint64(p.off))&1 == 1
		if a&Partial != 0 && arrives {
			c.synced = p.apply(c.synced)
		}
	}
	for _, p := range pieces {
		hasData := slices.ContainsFunc(within(c.synced, p.off, sector), func(b byte) bool { return b != 0 })
		if a&Detached == 0 || p.bytes == nil || hasData || p.off >= int64(len(c.data)) {
			continue
		}
		if c.detached == nil {
			c.detached = map[int64]bool{}
		}
		c.detached[p.off] = true
	}

	c.writes, c.claimed = nil, 0
	c.syncFailed, c.aftermath = true, a
	if a&Evicted != 0 {
		c.evict(0, int64(len(c.data)), sector)
	}
}

// within returns the part of a range that b has.
func within(b []byte, off, size int64) []byte {
	return b[min(off, int64(len(b))):min(off+size, int64(len(b)))]
}

// onDevice returns what the device has once the unsynced writes have reached it.
func (c *content) onDevice() []byte {
	b := slices.Clone(c.synced)
	for i := range c.writes {
		b = c.writes[i].apply(b)
	}
	return resize(b, int64(len(c.data)))
}

// blankDetached takes the data of the detached sectors out of the newest write.
func (c *content) blankDetached(sector int64) {
	if len(c.detached) == 0 {
		return
	}
	c.modify()
	w := c.writes[len(c.writes)-1]
	for at := int64(0); at < int64(len(w.bytes)); at += sector {
		if c.detached[w.off+at] {
			clear(within(w.bytes, at, sector))
		}
	}
}

// inheritCache gives a file what failed writebacks had left in the cache before a kill.
func (c *content) inheritCache(before *content, sector int64) {
	c.syncFailed, c.aftermath, c.unreported = before.syncFailed, before.aftermath, before.unreported
	c.detached = maps.Clone(before.detached)
	if c.aftermath&EvictedAtKill != 0 {
		c.evict(0, int64(len(c.data)), sector)
	}
}

// Evict implements vfs.Evicter. It counts no operation.
func (h *handle) Evict(from, to int64) {
	off := h.fs.stop > 0 && h.fs.ops >= h.fs.stop
	if h.c.syncFailed && h.c.aftermath&Pinned == 0 && !off {
		h.c.evict(from, to, int64(h.fs.opts.SectorBytes))
	}
}

// evict drops the sectors from the cache that lie wholly in [from, to) and have no unsynced write.
func (c *content) evict(from, to, sector int64) {
	c.modify()
	dirty := map[int64]bool{}
	for _, p := range split(c.writes[c.claimed:], int(sector)) {
		if p.bytes != nil {
			dirty[p.off] = true
		}
	}

	device, size := c.onDevice(), int64(len(c.data))
	for at := (from + sector - 1) / sector * sector; at < size && min(at+sector, size) <= to; at += sector {
		if !dirty[at] {
			copy(c.data[at:], within(device, at, sector))
			delete(c.detached, at)
		}
	}
}

package storage

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
	"weir/spec/testseed"
)

// cachingFS is a disk behind a cache that holds all files.
type cachingFS struct {
	vfs.FS
	rotten     string // the files whose names contain it have a wrong byte on the device, but not in the cache
	blockBytes int    // that were read from blocks
}

type cachedFile struct {
	vfs.File
	fs   *cachingFS
	name string
}

func (c *cachingFS) Create(name string) (vfs.File, error) {
	f, err := c.FS.Create(name)
	return &cachedFile{File: f, fs: c, name: name}, err
}

func (c *cachingFS) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return &cachedFile{File: f, fs: c, name: name}, err
}

func (f *cachedFile) ReadAt(p []byte, off int64) (int, error) {
	if strings.HasSuffix(f.name, ".blk") {
		f.fs.blockBytes += len(p)
	}
	return f.File.ReadAt(p, off)
}

func (f *cachedFile) ReadDeviceAt(p []byte, off int64) (int, error) {
	const rottenAt = 100
	n, err := f.ReadAt(p, off)
	if f.fs.rotten != "" && strings.Contains(f.name, f.fs.rotten) && off <= rottenAt && rottenAt < off+int64(n) {
		p[rottenAt-off] ^= 1
	}
	return n, err
}

// behindCache opens the storage of a replica without messages again, on a cachingFS.
func (c *copyOf) behindCache() *cachingFS {
	must(c.t, c.s.Close())
	cache := &cachingFS{FS: c.fs}
	var err error
	c.s, _, err = Open(cache, "data", Options{})
	must(c.t, err)
	return cache
}

// blockFile returns the name of the file that has a message.
func (l *lived) blockFile(seq uint64) string {
	loc, _ := l.index.Lookup(seq)
	return "data/" + GroupDir(theGroup) + "/" + blocksDir + "/" + msgstore.FileName(loc.Block)
}

// outdatedPass is a pass of a repair whose snapshot is not installed. It returns the bytes of the blocks that it has fetched.
func (l *lived) outdatedPass(leader *lived) int {
	l.t.Helper()
	must(l.t, errors.Join(l.save(), leader.save()))
	p := leader.pin()
	l.outdated = true
	fetched, err := l.bring(leader.copyOf, p, true, nil)
	must(l.t, err)
	l.outdated = false
	leader.op(event.Unpin, event.Snapshot{Pin: p.Pin})
	return max(int(fetched)-int(p.Manifest.Bytes), 0)
}

func TestScrubFindsDamageThatTheCacheHidesAndTheRepairReplacesIt(t *testing.T) {
	leader, follower := newLived(t, 1, false), newLived(t, 2, false)
	cache := follower.behindCache()
	live(nil, 150, leader, follower)
	leader.index.SealTail()
	follower.index.SealTail()
	if fetched := follower.outdatedPass(leader); fetched > 0 {
		t.Fatalf("an intact replica fetches %d bytes", fetched)
	}
	follower.op(event.Unstage, event.Snapshot{})

	cache.rotten = "checkpoint"
	if err := follower.op(event.Scrub, event.Snapshot{}).Err; !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("the scrub of the checkpoint gives %v, want ErrCorrupt", err)
	}

	order, _ := follower.index.TakeScrub(0)
	cache.rotten = msgstore.FileName(order.Block)
	if err := follower.op(event.Scrub, event.Snapshot{Scrub: order}).Err; !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("the scrub of the block gives %v, want ErrCorrupt", err)
	}
	if follower.catchUp(leader, true) == 0 {
		t.Error("the repair has kept the damaged block")
	}
}

func TestLaterPassesOfARepairReadOnlyWhatHasChanged(t *testing.T) {
	leader, follower := newLived(t, 1, false), newLived(t, 2, false)
	sent, received := leader.behindCache(), follower.behindCache()
	for range 2000 {
		leader.publish(0)
		follower.publish(0)
	}
	leader.index.SealTail()
	follower.index.SealTail()
	must(t, follower.save())
	must(t, follower.fs.Damage(follower.blockFile(1000), memfs.RotBit, 100))

	pass := func() (fetched, read int) {
		sent.blockBytes, received.blockBytes = 0, 0
		fetched = follower.outdatedPass(leader)
		return fetched, sent.blockBytes + received.blockBytes
	}
	fetched, whole := pass()
	if fetched == 0 {
		t.Fatal("the first pass has not fetched the damaged block")
	}

	leader.publish(0)
	if fetched, read := pass(); fetched > 2*livedMessageBytes || read > whole/20 {
		t.Errorf("after one more message, a pass fetches %d bytes and reads %d; the first has read %d", fetched, read, whole)
	}

	// The ends of each block are compared again, and in blocks this small that reads what lies between them, once on each server.
	for seq := uint64(5); seq < 2000; seq += 10 {
		leader.remove(seq, false)
	}
	if fetched, read := pass(); fetched > livedMessageBytes || read > whole*2/3 {
		t.Errorf("after removals in every block, a pass fetches %d bytes and reads %d; the first has read %d", fetched, read, whole)
	}

	follower.op(event.Unstage, event.Snapshot{})
	if _, read := pass(); read > whole/10 {
		t.Errorf("the next attempt reads %d bytes; the first has read %d", read, whole)
	}
	follower.catchUp(leader, true)
}

func TestRepairVerifiesABlockAgainAfterAFailedRead(t *testing.T) {
	leader, follower := newLived(t, 1, false), newLived(t, 2, false)
	live(nil, 150, leader, follower)
	follower.outdatedPass(leader)
	follower.op(event.Unstage, event.Snapshot{})

	must(t, follower.fs.Damage(follower.blockFile(1), memfs.RotBit, 100))
	for seq := range uint64(3) {
		loc, _ := follower.index.Lookup(1 + seq)
		follower.s.Do([]event.Op{{Kind: event.Fetch, Ticket: 1, Group: theGroup, Loc: loc.Ordered()}}, nil)
	}
	follower.catchUp(leader, true) // which reads every message
}

func TestRepairVerifiesABlockAgainAfterAFailedRewrite(t *testing.T) {
	leader, follower := newLived(t, 1, false), newLived(t, 2, false)
	live(nil, 150, leader, follower)
	follower.compact()
	for seq := uint64(2); follower.blockFile(seq) == follower.blockFile(1); seq++ {
		leader.remove(seq, false)
		follower.remove(seq, false)
	}
	follower.outdatedPass(leader)
	follower.op(event.Unstage, event.Snapshot{})

	must(t, follower.fs.Damage(follower.blockFile(1), memfs.RotBit, 100))
	order, _ := follower.index.TakeSmallRewrite()
	done := follower.s.Do([]event.Op{{Kind: event.Rewrite, Ticket: 1, Group: theGroup, Block: order}}, nil)[0]
	if !errors.Is(done.Err, wal.ErrCorrupt) {
		t.Fatalf("the rewrite gives %v, want ErrCorrupt", done.Err)
	}
	follower.index.RewriteFailed()
	follower.catchUp(leader, true) // which reads every message
}

// Raft may offer a snapshot before the repair gets its turn. That transfer verifies nothing, and keeps the damaged block.
func TestDamageThatTheCacheHidesIsStillKnownAfterACatchUp(t *testing.T) {
	leader, follower := newLived(t, 1, false), newLived(t, 2, false)
	cache := follower.behindCache()
	live(nil, 150, leader, follower)
	leader.index.SealTail()
	follower.index.SealTail()
	must(t, errors.Join(leader.save(), follower.save()))

	order, _ := follower.index.TakeScrub(0)
	cache.rotten = msgstore.FileName(order.Block)
	if err := follower.op(event.Scrub, event.Snapshot{Scrub: order}).Err; !errors.Is(err, wal.ErrCorrupt) {
		t.Fatalf("the scrub gives %v, want ErrCorrupt", err)
	}

	p := leader.pin()
	_, err := follower.bring(leader.copyOf, p, false, nil)
	must(t, errors.Join(err, follower.install(p).Err))
	fetched, err := follower.bring(leader.copyOf, p, true, nil)
	must(t, err)
	if fetched <= p.Manifest.Bytes {
		t.Error("the repair keeps the damaged block")
	}
}

func TestScrubDoesNotTakeAFailedSyncForDamage(t *testing.T) {
	l := newLived(t, 1, false)
	cache := l.behindCache()
	l.publish(0)
	scrub := func() error {
		order, _ := l.index.TakeScrub(0)
		return l.op(event.Scrub, event.Snapshot{Scrub: order}).Err
	}

	// The first checkpoint fails to sync the block, and the second fails to write it again.
	for _, call := range []memfs.OpKind{memfs.OpSync, memfs.OpWrite} {
		l.fs.Inject(memfs.Fault{On: call, Under: l.blockFile(1), Times: 1, Err: vfs.ErrIO})
		if err := l.save(); !errors.Is(err, vfs.ErrIO) {
			t.Fatalf("a checkpoint whose %v fails gives %v", call, err)
		}
		l.index.StateFailed(nil)
	}
	cache.rotten = l.blockFile(1)
	if err := scrub(); !errors.Is(err, msgstore.ErrUnwritten) || errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("before the block is written again, the scrub gives %v", err)
	}

	must(t, l.save())
	if err := scrub(); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("once the block is durable, the scrub gives %v, want ErrCorrupt", err)
	}
}

// Both replicas remove, erase, seal and compact between the passes.
func TestRepairInManyPassesInstallsTheLastSnapshot(t *testing.T) {
	for round := range uint64(12) {
		seed := testseed.Get() + 2*round
		r := rand.New(rand.NewPCG(seed, 1))
		leader, follower := newLived(t, seed, round%3 == 0), newLived(t, seed+1, round%3 == 0)
		erased := live(r, 300, leader, follower)
		for range 4 {
			follower.outdatedPass(leader)
			erased = append(erased, live(r, r.IntN(30), leader, follower)...)
		}
		erased = append(erased, live(r, r.IntN(10), leader)...)

		follower.catchUp(leader, true)
		follower.compact()
		for _, seq := range erased {
			if follower.holds(seq) {
				t.Fatalf("seed %d: the erased message %d is still in a file", seed, seq)
			}
		}
	}
}

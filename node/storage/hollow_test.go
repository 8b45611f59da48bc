package storage

import (
	"errors"
	"math"
	"slices"
	"testing"

	"weir/disk/checkpoint"
	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/node/event"
)

func newCopyWithLargeBlocks(t *testing.T) *copyOf {
	c := newCopy(t, 1)
	c.index = msgstore.NewIndex(msgstore.IndexOptions{BlockBytes: 32 << 10, Group: theGroup})
	return c
}

// hollowSince hollows the blocks that the index has lost since it had the given ones.
func (c *copyOf) hollowSince(had []msgstore.BlockID) {
	c.t.Helper()
	has := c.index.Blocks(nil)
	gone := slices.DeleteFunc(had, func(id msgstore.BlockID) bool { return slices.Contains(has, id) })
	must(c.t, do(c.t, c.s, event.Op{Kind: event.Hollow, Group: theGroup, Save: event.Checkpoint{Blocks: gone}}))
}

func TestHollowingFreesSpaceWithoutTakingAny(t *testing.T) {
	c := newCopyWithLargeBlocks(t)
	c.store(2000)
	must(t, c.save())
	c.store(2000) // in blocks that no checkpoint has
	c.s.Do([]event.Op{{Kind: event.Keep, Group: theGroup, Blocks: c.index.TakeWrites(nil)}}, nil)
	had := c.index.Blocks(nil)
	c.forget(func(seq uint64) bool { return seq+10 < c.seq })
	before := c.fs.Used()
	c.fs.SetCapacity(before)
	c.fs.SetRival(math.MaxInt64)
	c.hollowSince(had)
	if freed := before - c.fs.Used(); freed < 3000*100 {
		t.Errorf("%d bytes were freed", freed)
	}
	if g := c.restart(); g.Damage != nil || g.Checkpoint.Index != 2000 {
		t.Errorf("recovered index %d: %v", g.Checkpoint.Index, g.Damage)
	}
}

// TestHollowingSurvivesACheckpointThatIsNotDurable fails a checkpoint after the rename of its new file, which a power loss takes back.
func TestHollowingSurvivesACheckpointThatIsNotDurable(t *testing.T) {
	for _, strategy := range memfs.Strategies() {
		for key := range uint64(8) {
			c := newCopyWithLargeBlocks(t)
			c.store(1000)
			must(t, c.save())
			had := c.index.Blocks(nil)
			for _, bytes := range []int{100 << 10, 120 << 10, 140 << 10} { // so much garbage that the next checkpoint begins a new file
				u := checkpoint.Update{Index: c.seq, Term: 1, Put: []checkpoint.Section{{ID: 2, Data: make([]byte, bytes)}}}
				must(t, do(t, c.s, event.Op{Kind: event.Save, Group: theGroup, Save: event.Checkpoint{Update: u, Blocks: had}}))
			}
			c.forget(func(uint64) bool { return true })
			c.fs.Inject(memfs.Fault{On: memfs.OpSyncDir, Under: "data/groups/10/checkpoint", Times: 1, Err: vfs.ErrNoSpace})
			if err := c.save(); !errors.Is(err, vfs.ErrNoSpace) {
				t.Fatal(err)
			}
			c.hollowSince(had)
			if _, groups := open(t, c.fs.Crash(strategy, key)); groups[0].Damage != nil {
				t.Fatalf("%v, %d: %v", strategy, key, groups[0].Damage)
			}
		}
	}
}

// TestScrubSkipsHollowedMessagesThatAreNotTidiedYet replays a purge on the older checkpoint.
func TestScrubSkipsHollowedMessagesThatAreNotTidiedYet(t *testing.T) {
	c := newCopyWithLargeBlocks(t)
	c.store(1000)
	must(t, c.save())
	had := c.index.Blocks(nil)
	c.forget(func(seq uint64) bool { return seq <= 900 })
	c.hollowSince(had)
	g := c.restart()
	c.adopt(&g, c)
	c.index.ForgetSet(upTo(900))
	for order, more := c.index.TakeScrub(0); more; order, more = c.index.TakeScrub(order.Block) {
		must(t, c.op(event.Scrub, event.Snapshot{Scrub: order}).Err)
	}
}

// upTo is the msgstore.Seqs from 1 to its value.
type upTo uint64

func (u upTo) Contains(seq uint64) bool        { return seq > 0 && seq <= uint64(u) }
func (u upTo) Next(from uint64) (uint64, bool) { return max(from, 1), from <= uint64(u) }
func (u upTo) Last() (uint64, bool)            { return uint64(u), true }

// TestHollowingSparesWhatARestartNeeds covers blocks that the durable checkpoint alone would allow to free.
func TestHollowingSparesWhatARestartNeeds(t *testing.T) {
	t.Run("a checkpoint that failed but is there", func(t *testing.T) {
		c := newCopyWithLargeBlocks(t)
		c.store(10)
		must(t, c.save())
		c.store(1000)
		c.fs.Inject(memfs.Fault{On: memfs.OpSync, Under: "data/groups/10/checkpoint", Times: 1, Err: vfs.ErrNoSpace})
		if err := c.save(); !errors.Is(err, vfs.ErrNoSpace) {
			t.Fatal(err)
		}
		c.store(1000)
		had := c.index.Blocks(nil)
		c.forget(func(uint64) bool { return true })
		c.hollowSince(had)
		if g := c.restart(); g.Damage != nil || g.Checkpoint.Index != 1010 {
			t.Errorf("recovered index %d: %v", g.Checkpoint.Index, g.Damage)
		}
	})
	for name, keep := range map[string]func(c *copyOf){
		"the source of a rewrite": func(c *copyOf) {
			c.forget(func(seq uint64) bool { return seq%10 > 0 })
			for range 2 { // the first may only measure
				c.rewrite()
			}
		},
		"a snapshot that is being sent": func(c *copyOf) {
			must(t, c.op(event.Pin, event.Snapshot{}).Err)
			c.forget(func(uint64) bool { return true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCopyWithLargeBlocks(t)
			c.store(1000)
			must(t, c.save())
			had := c.index.Blocks(nil)
			keep(c)
			before := c.fs.Used()
			c.hollowSince(had)
			if c.index.Gone() == 0 || c.fs.Used() != before {
				t.Errorf("%d bytes were freed of %d blocks", before-c.fs.Used(), c.index.Gone())
			}
		})
	}
}

// TestHollowingSparesTheSourceOfACopyOfACopy has a checkpoint taken while the first copy is made, so that it lists the source and not the
// copy. No later checkpoint succeeds.
func TestHollowingSparesTheSourceOfACopyOfACopy(t *testing.T) {
	c := newCopyWithLargeBlocks(t)
	c.store(300)
	must(t, c.save())
	c.forget(func(seq uint64) bool { return seq%3 > 0 })
	order, _ := c.index.TakeRewrite()
	done := c.s.Do([]event.Op{{Kind: event.Rewrite, Ticket: 1, Group: theGroup, Block: order}}, nil)[0]
	must(t, done.Err)
	must(t, c.save())
	had := append(c.index.Blocks(nil), order.To)
	c.index.Rewritten(done.Rewritten)
	c.forget(func(seq uint64) bool { return seq%30 > 0 })
	for c.rewrite() {
	}
	if c.index.Gone() != 2 {
		t.Fatalf("%d blocks are gone, want the source and its first copy", c.index.Gone())
	}
	c.hollowSince(had)
	g := c.restart()
	must(t, g.Damage)
	c.adopt(&g, c)
	for seq := range c.seq {
		if seq%30 > 0 {
			c.index.Forget(seq)
		}
	}
	c.check(&g)
}

// TestSparedBlocksAreHollowedWhenTheyCanBe removes all messages, and expects most of their space without a checkpoint.
func TestSparedBlocksAreHollowedWhenTheyCanBe(t *testing.T) {
	all := func(uint64) bool { return true }
	for name, purge := range map[string]func(c *copyOf, had []msgstore.BlockID){
		"a pin that ends": func(c *copyOf, had []msgstore.BlockID) {
			p := c.pin()
			c.forget(all)
			c.hollowSince(had)
			c.op(event.Unpin, event.Snapshot{Pin: p.Pin})
		},
		"the sources of a copy that is dead too": func(c *copyOf, had []msgstore.BlockID) {
			c.forget(func(seq uint64) bool { return seq%10 > 0 })
			for c.rewrite() {
				had = append(had, c.index.Blocks(nil)...)
			}
			c.forget(all)
			c.hollowSince(had)
		},
		"blocks with erased messages": func(c *copyOf, had []msgstore.BlockID) {
			c.fs.Inject(memfs.Fault{On: memfs.OpRead, Err: vfs.ErrIO})
			for seq := uint64(1); seq < c.seq; seq += 200 {
				c.erase(seq)
			}
			c.fs.Heal()
			c.forget(all)
			if c.hollowSince(had); c.holds(1) {
				c.t.Error("the erased message is still there")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCopyWithLargeBlocks(t)
			c.store(1180) // five blocks, and a little
			must(t, c.save())
			before := c.fs.Used()
			purge(c, c.index.Blocks(nil))
			if freed := before - c.fs.Used(); freed < 1000*100 {
				t.Errorf("%d bytes were freed", freed)
			}
			must(t, c.restart().Damage)
		})
	}
}

func TestReplayedEraseInAHollowedBlockIsNoFailure(t *testing.T) {
	c := newCopyWithLargeBlocks(t)
	c.store(300)
	must(t, c.save())
	saved := *c
	saved.live = slices.Clone(c.live)
	had := c.index.Blocks(nil)
	eraseAndPurge := func() {
		for seq := uint64(1); seq <= 240; seq++ { // before the hole, across its ends, and in it
			c.erase(seq)
		}
	}
	eraseAndPurge()
	c.hollowSince(had)
	g := c.restart()
	c.adopt(&g, &saved)
	before := c.fs.Used()
	eraseAndPurge()
	if err := c.s.files(theGroup).unerased; err != nil || c.fs.Used() > before+4096 {
		t.Errorf("the replay took %d bytes: %v", c.fs.Used()-before, err)
	}
}

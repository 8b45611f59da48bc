package msgstore

import (
	"fmt"
	"slices"

	"weir/disk/record"
	"weir/spec/assert"
)

// Bounds of one Rewrite.
const (
	// RewriteBlocksMax is how many blocks are copied into one.
	RewriteBlocksMax = 16
	// RewriteSizesMax bounds the bytes of the blocks read, in sizes of a block.
	RewriteSizesMax = 4
)

// Rewrite is a request to copy the live messages of adjacent blocks into a new block.
type Rewrite struct {
	// From are the blocks, in ascending order of their sequences, To is the new one.
	From   []RewriteSource
	To     BlockID
	secret record.Secret // of the new block
}

// RewriteSource is a block that is copied.
type RewriteSource struct {
	// Block is the block.
	Block BlockID
	// Size is the bytes of its header and messages.
	Size int
	// living says where the live messages are.
	living table
}

// Rewritten is the outcome of a Rewrite.
type Rewritten struct {
	// From and To are those of the Rewrite.
	From []BlockID
	To   BlockID
	// Size is the bytes of header and messages of the new block.
	Size   int
	copied table
	form   *form
}

// poor reports whether less than half of a block is live.
func (b *block) poor() bool { return b.sealed && b.live > 0 && 2*b.liveBytes < b.size }

// TakeRewrite selects blocks to compact: the most wasteful block that is less than half live, with its sparse or small neighbours, or else
// adjacent small blocks. The caller executes the rewrite and passes the result to Rewritten. Only one may be in progress.
func (x *Index) TakeRewrite() (Rewrite, bool) {
	if x.options.Volatile {
		return Rewrite{}, false
	}
	small := func(b *block) bool { return b.sealed && b.size <= x.options.BlockBytes/4 }
	worst, pair := -1, -1
	for i, b := range x.blocks {
		if b.poor() && (worst < 0 || b.size-b.liveBytes > x.blocks[worst].size-x.blocks[worst].liveBytes) {
			worst = i
		}
		if pair < 0 && i > 0 && small(b) && small(x.blocks[i-1]) {
			pair = i - 1
		}
	}
	if worst < 0 {
		worst = pair
	}
	if worst < 0 {
		return Rewrite{}, false
	}
	lo, hi := worst, worst+1
	bytes, size := x.blocks[worst].liveBytes, x.blocks[worst].size
	fits := func(i int) bool {
		if i < 0 || i >= len(x.blocks) || hi-lo >= RewriteBlocksMax {
			return false
		}
		b := x.blocks[i]
		if !b.poor() && !small(b) || bytes+b.liveBytes > x.options.BlockBytes || size+b.size > RewriteSizesMax*x.options.BlockBytes {
			return false
		}
		first, last := min(b.first, x.blocks[lo].first), max(b.last(), x.blocks[hi-1].last())
		if last-first >= 1<<32 {
			return false
		}
		bytes += b.liveBytes
		size += b.size
		return true
	}
	for fits(lo - 1) {
		lo--
	}
	for fits(hi) {
		hi++
	}
	if hi-lo == 1 && !x.blocks[lo].poor() {
		return Rewrite{}, false
	}
	order := Rewrite{To: x.next, secret: x.options.Secrets.Next()}
	for _, b := range x.blocks[lo:hi] {
		order.From = append(order.From, RewriteSource{Block: b.id, Size: b.size, living: b.livingOnly()})
	}
	x.next++
	x.headSet = true
	return order, true
}

// livingOnly returns a copy of the table without dead entries.
func (b *block) livingOnly() table {
	c := table{first: b.first, places: make([]uint32, 0, b.live), seqs: make([]uint32, 0, b.live)}
	for i, place := range b.places {
		if place != 0 && place&dead == 0 {
			c.put(b.seqAt(i), int(place))
		}
	}
	return c
}

// Rewritten records the result of a rewrite. Messages that were dropped meanwhile stay dropped.
func (x *Index) Rewritten(r Rewritten) {
	copied := &block{table: r.copied, id: r.To, form: r.form, size: r.Size, memory: memory{base: r.Size, tail: r.Size}, written: r.Size, sealed: true, dirty: true}
	var b *block
	for i := range copied.places {
		if copied.places[i] == 0 {
			continue
		}
		seq := copied.seqAt(i)
		if b == nil || seq > b.last() {
			b = x.find(seq)
		}
		if b == nil || !slices.Contains(r.From, b.id) {
			copied.places[i] |= dead // its block was emptied meanwhile
		} else if _, ok := b.living(seq); !ok {
			copied.places[i] |= dead
		}
	}
	copied.recount()
	x.blocks = slices.DeleteFunc(x.blocks, func(b *block) bool { return x.replaced(b, &r) })
	if copied.live == 0 {
		x.gone = append(x.gone, copied.id)
		return
	}
	at, found := slices.BinarySearchFunc(x.blocks, copied.first, compareFirst)
	assert.True(!found, "a copy takes the place of its blocks", uint64(copied.id), copied.first)
	x.blocks = slices.Insert(x.blocks, at, copied)
}

// replaced removes a rewritten block from the accounting.
func (x *Index) replaced(b *block, r *Rewritten) bool {
	if !slices.Contains(r.From, b.id) {
		return false
	}
	x.memory -= b.bytes()
	x.gone = append(x.gone, b.id)
	return true
}

// copyBlock appends the live messages in the bytes of a block to the bytes of the new one.
func (done *Rewritten) copyBlock(out, data []byte, from *RewriteSource, form *form) ([]byte, error) {
	for i, place := range from.living.places {
		if int(place) >= len(data) {
			return nil, fmt.Errorf("message at offset %d of block %d: %w", place, from.Block, ErrCorrupt)
		}
		if err := form.checkMessage(data[place:], from.Block, int(place)); err != nil {
			return nil, err
		}
		m, err := form.decodeMessage(data[place:])
		if err != nil {
			return nil, err
		}
		seq := from.living.seqAt(i)
		if m.Seq != seq {
			return nil, fmt.Errorf("message %d of block %d lies at the place of %d: %w", m.Seq, from.Block, seq, ErrCorrupt)
		}
		done.copied.put(seq, len(out))
		out = appendMessage(out, layout{done.To, done.form, len(out), data[int(place)+24]&flagCompressed != 0, true}, &m)
	}
	return out, nil
}

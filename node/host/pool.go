package host

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/node/internal/budget"
	"weir/node/monitor"
)

// poolReaders is how many reads of event.ReadQueue run at a time for gets, and how many for everything else. With readers of its own, a get
// waits only for the reads that the device already has.
const poolReaders = 8

// A read that takes less than cachedReadTime was probably served by the page cache, and costs less than waking another reader. A reader
// then takes up to cachedReadBatch of them.
const (
	cachedReadTime  = 50 * time.Microsecond
	cachedReadBatch = 32
)

// pool executes the operations on the files of groups. It has a worker for each shard, and readers that serve all of them.
type pool struct {
	host    *Host
	workers [event.StoreShards + 2*poolReaders]worker // the shards, the readers for gets, and the other readers
	// moving keeps the readers out of a shard during an operation that moves files.
	moving [event.StoreShards]sync.RWMutex
	// cached is set if the latest reads took less than cachedReadTime each.
	cached atomic.Bool

	// The state of one call of Submit, under the engine's lock.
	submitted  []*worker
	lastRead   *event.Op
	lastReader *worker

	mu      sync.Mutex
	held    int        // bytes of blocks that are not written yet
	heldMax int        // HeldBytesMax or less
	drained *sync.Cond // signaled when held shrinks
	stopped bool
}

func (p *pool) init(h *Host) {
	p.host, p.heldMax, p.drained = h, h.budget.Fit(budget.Writing, HeldBytesMax), sync.NewCond(&p.mu)
	for i := range p.workers {
		w := &p.workers[i]
		w.init(h)
		if i < event.StoreShards {
			w.do, w.readsFirst = p.doInShard, true
		} else {
			w.do = p.doReads
		}
	}
}

func (p *pool) start() {
	for i := range p.workers {
		p.workers[i].start()
	}
}

// stop is worker.stop for all workers. The caller then calls wait.
func (p *pool) stop() {
	for i := range p.workers {
		p.workers[i].stop()
	}

	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	p.drained.Broadcast()
}

func (p *pool) wait() {
	for i := range p.workers {
		p.workers[i].done.Wait()
	}
}

// submit queues an operation, which must stay unchanged until wakeSubmitted.
func (p *pool) submit(op *event.Op) {
	if bytes := blockBytes(op); bytes > 0 {
		p.mu.Lock()
		p.held += bytes
		p.mu.Unlock()
	}

	w := &p.workers[event.ShardOf(op.Group)]
	if op.Queue() == event.ReadQueue {
		w = p.readerFor(op)
	}
	w.submit(*op)
	if !slices.Contains(p.submitted, w) {
		p.submitted = append(p.submitted, w)
	}
}

// wakeSubmitted starts the operations of a step.
func (p *pool) wakeSubmitted() {
	for _, w := range p.submitted {
		w.wake()
	}
	p.submitted, p.lastRead = p.submitted[:0], nil
}

// readerFor chooses the first reader with room, or else the one with the least work. Adjacent messages stay together, since one call reads
// them all.
func (p *pool) readerFor(op *event.Op) *worker {
	adjacent := p.lastRead != nil && op.ForGet == p.lastRead.ForGet && op.Loc.Follows(&p.lastRead.Loc)
	p.lastRead = op
	if adjacent {
		return p.lastReader
	}

	first := event.StoreShards
	if !op.ForGet {
		first += poolReaders
	}
	least, cached := math.MaxInt, p.cached.Load()
	for i := first; i < first+poolReaders; i++ {
		w := &p.workers[i]
		ops, running := w.backlog()

		// A read that waits for the disk clears cached only when it ends.
		keepsPace := cached && running < cachedReadBatch*cachedReadTime
		if ops == 0 || keepsPace && ops < cachedReadBatch {
			p.lastReader = w
			break
		}
		if ops < least {
			p.lastReader, least = w, ops
		}
	}
	return p.lastReader
}

// doInShard executes operations of one shard.
func (p *pool) doInShard(ops []event.Op, done []event.Completion) []event.Completion {
	if slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind.MovesFiles() }) {
		moving := &p.moving[event.ShardOf(ops[0].Group)]
		moving.Lock()
		defer moving.Unlock()
	}
	return p.do(ops, done)
}

// scratches is a sync.Pool, so that workers that no longer read hold no memory.
var scratches = sync.Pool{New: func() any { return new(msgstore.Scratch) }}

func (p *pool) do(ops []event.Op, done []event.Completion) []event.Completion {
	scratch := scratches.Get().(*msgstore.Scratch)
	defer scratches.Put(scratch)
	return p.host.node.Storage().DoWith(scratch, ops, done)
}

var errFilesMove = errors.New("the files of the shard are being moved")

// doReads executes operations of event.ReadQueue. It waits for no shard: the engine repeats a read that fails here in the shard's queue.
func (p *pool) doReads(ops []event.Op, done []event.Completion) []event.Completion {
	began, reads := time.Now(), 1
	for i := 1; i < len(ops); i++ {
		if !ops[i].Loc.Follows(&ops[i-1].Loc) {
			reads++
		}
	}
	defer func() { p.cached.Store(time.Since(began) < time.Duration(reads)*cachedReadTime) }()

	for len(ops) > 0 {
		group, n := ops[0].Group, 1
		moving := &p.moving[event.ShardOf(group)]
		if moving.TryRLock() {
			for n < len(ops) && ops[n].Group == group {
				n++
			}
			done = p.do(ops[:n], done)
			moving.RUnlock()
		} else {
			done = append(done, event.Completion{Ticket: ops[0].Ticket, Kind: event.Fetch, Unordered: true, Group: group, Err: errFilesMove})
		}
		ops = ops[n:]
	}
	return done
}

// measure describes the queues of all workers as one.
func (p *pool) measure(name string) monitor.Queue {
	sum := monitor.Queue{Name: name}
	for i := range p.workers {
		q := p.workers[i].measure(name)
		sum.Pending += q.Pending
		sum.InProgress += q.InProgress
	}
	return sum
}

func blockBytes(op *event.Op) (bytes int) {
	for i := range op.Blocks {
		bytes += op.Blocks[i].Len()
	}
	return bytes
}

// HeldBytesMax is the size of unwritten message blocks at which the log stalls. Without it, a fast log and slow checkpoints would exhaust
// memory.
const HeldBytesMax = 64 << 20

func (p *pool) heldBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}

// waitForRoom waits until few blocks are left to be written.
func (p *pool) waitForRoom() {
	p.mu.Lock()
	for p.held > p.heldMax && !p.stopped {
		p.drained.Wait()
	}
	p.mu.Unlock()
}

// wrote releases the held bytes of completed operations.
func (p *pool) wrote(batch []event.Op) {
	bytes := 0
	for i := range batch {
		bytes += blockBytes(&batch[i])
	}
	if bytes == 0 {
		return
	}
	p.mu.Lock()
	p.held -= bytes
	p.mu.Unlock()
	p.drained.Broadcast()
}

package host

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/event"
	"weir/node/storage"
)

// turnstile holds up disk calls while it is shut, and counts them.
type turnstile struct {
	shut    sync.RWMutex
	waiting atomic.Int64
}

func (t *turnstile) pass() {
	t.waiting.Add(1)
	t.shut.RLock()
	t.waiting.Add(-1)
	t.shut.RUnlock()
}

// close shuts it until the result is called, which may be done twice.
func (t *turnstile) close() (open func()) {
	t.shut.Lock()
	return sync.OnceFunc(t.shut.Unlock)
}

// blockDisk can hold up the opening of each stream's first block, and the creation of blocks.
type blockDisk struct {
	vfs.FS
	opens, creates turnstile
}

func (d *blockDisk) Open(name string) (vfs.File, error) {
	if strings.HasSuffix(name, "0001.blk") {
		d.opens.pass()
	}
	return d.FS.Open(name)
}

func (d *blockDisk) Create(name string) (vfs.File, error) {
	if strings.HasSuffix(name, ".blk") {
		d.creates.pass()
	}
	return d.FS.Create(name)
}

// The disk is encrypted, so that the race detector sees whether workers share its scratch space.
func TestColdReadsRunBesideEachOtherAndBesideWrites(t *testing.T) {
	t.Parallel()
	s := schedule{t: t}
	disk := &blockDisk{FS: newSlowDisk(memfs.New(memfs.Options{}), 0)}
	start := func() (*nats.Conn, nats.JetStreamContext) {
		s.host = newHost(t, t.TempDir(), func(o *Options) {
			o.Disk = disk
			o.Node.Storage.Log.SegmentBytes = 256 << 10
			o.Node.Storage.Encryption = storage.Encryption{Key: "key", Iterations: 1}
			o.Node.Engine.JetStream.BlockBytes, o.Node.Engine.JetStream.CheckpointBytes = 64<<10, 64<<10
		})
		return s.connect(s.host)
	}
	nc, js := start()
	publish := func(stream int, payload []byte) {
		_, err := js.Publish(fmt.Sprint("S", stream), payload)
		s.must(err)
	}

	for stream := range event.StoreShards {
		_, err := js.AddStream(&nats.StreamConfig{Name: fmt.Sprint("S", stream), AllowDirect: true})
		s.must(err)
	}
	for seq := 1; seq <= poolReaders; seq++ {
		publish(0, fmt.Append(nil, seq))
	}
	publish(0, make([]byte, 64<<10)) // seals the first block
	s.await("the checkpoint", s.host.unfinished.none)
	nc.Close()
	s.must(s.host.Shutdown())
	nc, js = start()
	defer func() { s.must(s.host.Shutdown()) }()

	defer disk.creates.close()()
	for stream := range event.StoreShards {
		publish(stream, make([]byte, 64<<10))
	}
	s.await("a write in each shard", func() bool { return disk.creates.waiting.Load() == event.StoreShards })

	resumeReads := disk.opens.close()
	defer resumeReads()
	answers, err := nc.SubscribeSync("answer")
	s.must(err)
	for seq := poolReaders; seq > 0; seq-- {
		s.must(nc.PublishRequest("$JS.API.DIRECT.GET.S0", "answer", fmt.Appendf(nil, `{"seq":%d}`, seq)))
	}
	s.await("a read in each reader", func() bool { return disk.opens.waiting.Load() == poolReaders })

	resumeReads()
	for seq := poolReaders; seq > 0; seq-- {
		m, err := answers.NextMsg(patience)
		s.must(err)
		if string(m.Data) != fmt.Sprint(seq) {
			t.Errorf("got message %q, want %d", m.Data, seq)
		}
	}
}

func TestReadsDoNotQueueBehindASlowOneAfterFastOnes(t *testing.T) {
	var p pool
	p.init(&Host{})
	p.cached.Store(true)
	choose := func() *worker {
		defer p.wakeSubmitted()
		return p.readerFor(&event.Op{Kind: event.Fetch})
	}

	first := choose()
	first.submit(event.Op{Kind: event.Fetch})
	if choose() != first {
		t.Error("a second reader is woken for a cached read")
	}

	first.begin()
	first.beganAt -= time.Second
	if choose() == first {
		t.Error("a read queues behind one that has taken a second, while other readers are idle")
	}
}

func TestGetFindsAnIdleReaderBesideReplays(t *testing.T) {
	var p pool
	p.init(&Host{})
	for range 10 * poolReaders {
		replay := event.Op{Kind: event.Fetch}
		p.readerFor(&replay).submit(replay)
	}

	get := event.Op{Kind: event.Fetch, ForGet: true}
	get.Loc.Seq = 1 // it follows the last read of the replays
	if ops, _ := p.readerFor(&get).backlog(); ops > 0 {
		t.Errorf("a get queues behind %d reads", ops)
	}
}

package host

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/disk/memfs"
	"weir/node/internal/step"
	"weir/spec/soak"
)

var schedules = flag.Uint64("schedules", 12, "number of seeds of TestSeededSchedules")

// TestSeededSchedules runs a real host with several publishers on a slow disk, stalls one worker, and shuts down with that backlog. The seed
// chooses the latencies, the workload, the worker, and the stage of the shutdown in which the disk resumes. In every schedule:
//
//   - each connection receives its PubAcks in order;
//   - the log makes no progress while too many message blocks are unwritten;
//   - Shutdown returns;
//   - a power cut during the stall or after the shutdown loses no acknowledged message.
func TestSeededSchedules(t *testing.T) {
	soak.Only(t, soak.Timing)
	// The seeds mostly wait for the time limits of the shutdown, so more of them run at once than t.Parallel would allow.
	const atOnce = 12
	var all sync.WaitGroup
	for first := range uint64(atOnce) {
		all.Go(func() {
			for seed := first; seed < *schedules; seed += atOnce {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { runSchedule(t, seed) })
			}
		})
	}
	all.Wait()
}

// schedule is the run of one seed.
type schedule struct {
	t          *testing.T
	rng        *rand.Rand
	disk       *slowDisk
	host       *Host
	publishers []*windowPublisher
}

func runSchedule(t *testing.T, seed uint64) {
	s := &schedule{t: t, rng: rand.New(rand.NewPCG(seed, 2)), disk: newSlowDisk(memfs.New(memfs.Options{SectorBytes: 4096}), seed)}
	s.host = s.start(s.disk)
	var publishing sync.WaitGroup
	t.Cleanup(publishing.Wait) // runs after the connections are closed
	for i := range 2 + s.rng.IntN(3) {
		s.addPublisher(fmt.Sprint("S", i))
	}
	for _, p := range s.publishers {
		publishing.Go(func() { p.run(t) })
	}
	warmup := s.rng.Uint64N(20)
	s.await("the first PubAcks", func() bool { return s.publishers[0].acked.Load() > warmup })

	stalled := s.stall()
	var sent []uint64
	for _, p := range s.publishers {
		sent = append(sent, p.sent.Load())
	}
	s.checkPowerCut()

	done := make(chan error, 1)
	go func() { done <- s.host.Shutdown() }()
	s.awaitShutdownStage()
	for i, p := range s.publishers {
		if acked := p.acked.Load(); acked > sent[i] {
			t.Errorf("%s: %d PubAcks, although the log had to stall after %d messages", p.stream, acked, sent[i])
		}
	}
	close(stalled.resume)
	s.await("Shutdown to return", func() bool { return len(done) > 0 })
	s.must(<-done)
	publishing.Wait()
	s.checkPowerCut()
}

// scheduleHeldMax replaces HeldBytesMax, so that a few messages cause backpressure.
const scheduleHeldMax = 32 << 10

func (s *schedule) start(disk *slowDisk) *Host {
	h := newHost(s.t, s.t.TempDir(), func(o *Options) {
		o.Disk = disk
		o.Node.Storage.Log.SegmentBytes = 256 << 10
		o.Node.Engine.JetStream.BlockBytes = 8 << 10
		o.Node.Engine.JetStream.CheckpointBytes = 16 << 10 << s.rng.IntN(4)
	})
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	h.store.heldMax = scheduleHeldMax
	return h
}

// stall blocks the syncs of one worker, and returns its lane once the log cannot take further messages.
func (s *schedule) stall() *lane {
	if s.rng.IntN(3) == 0 {
		s.disk.log.stalled.Store(true)
		s.await("a sync of the log", s.disk.log.blocked.Load)
		return &s.disk.log
	}
	s.disk.store.stalled.Store(true)
	s.await("a sync of the store", s.disk.store.blocked.Load)
	s.await("a backlog of blocks", func() bool {
		s.host.store.mu.Lock()
		defer s.host.store.mu.Unlock()
		return s.host.store.held > scheduleHeldMax
	})
	return &s.disk.store
}

// awaitShutdownStage waits until Shutdown has reached a random stage.
func (s *schedule) awaitShutdownStage() {
	h, stage := s.host, s.rng.IntN(3)
	s.await("the shutdown to advance", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return []bool{h.phase().Draining(), h.phase() == step.Sealed, h.store.workers[0].isStopping()}[stage]
	})
}

// checkPowerCut starts a second host on the data that would survive a power cut now, and reads every acknowledged message.
func (s *schedule) checkPowerCut() {
	var acked []uint64
	for _, p := range s.publishers {
		acked = append(acked, p.acked.Load())
	}
	strategies := memfs.Strategies()
	strategy := strategies[s.rng.IntN(len(strategies))]
	unlock := s.disk.lock()
	image := s.disk.fs.Crash(strategy, s.rng.Uint64())
	unlock()

	h := s.start(newSlowDisk(image, s.rng.Uint64()))
	_, js := s.connect(h)
	for i, p := range s.publishers {
		for seq := uint64(1); seq <= acked[i]; seq++ {
			if m, err := js.GetMsg(p.stream, seq); err != nil || !bytes.Equal(m.Data, p.payload(seq)) {
				s.t.Errorf("power cut (%v): acknowledged message %d of %s is lost or changed (error: %v)", strategy, seq, p.stream, err)
				break
			}
		}
	}
	s.must(h.Shutdown())
}

func (s *schedule) connect(h *Host) (*nats.Conn, nats.JetStreamContext) {
	nc, err := nats.Connect(h.Addr().String(), nats.NoReconnect(), nats.Timeout(10*patience), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	s.must(err)
	s.t.Cleanup(nc.Close)
	js, err := nc.JetStream(nats.MaxWait(10 * patience))
	s.must(err)
	return nc, js
}

func (s *schedule) addPublisher(stream string) {
	nc, js := s.connect(s.host)
	_, err := js.AddStream(&nats.StreamConfig{Name: stream})
	s.must(err)
	acks, err := nc.SubscribeSync("acks." + stream)
	s.must(err)
	s.publishers = append(s.publishers, &windowPublisher{
		conn: nc, acks: acks, stream: stream, window: 1 << s.rng.IntN(5),
		size: InlineBytesMax / 4 << s.rng.IntN(4), // some appends run inline, others on the worker
	})
}

func (s *schedule) await(what string, done func() bool) {
	s.t.Helper()
	// Count polls instead of time, which also passes while the process is not running.
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for left := patience; !done(); left -= 5 * time.Millisecond {
		if left <= 0 {
			s.t.Fatalf("timed out waiting for %s", what)
		}
		<-poll.C
	}
}

func (s *schedule) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// windowPublisher is the only publisher of a stream. It keeps a fixed number of messages in flight.
type windowPublisher struct {
	conn        *nats.Conn
	acks        *nats.Subscription
	stream      string
	window      uint64
	size        int
	sent, acked atomic.Uint64
}

func (p *windowPublisher) payload(seq uint64) []byte {
	return fmt.Appendf(nil, "%s %*d", p.stream, p.size, seq)
}

// run publishes until the connection is closed.
func (p *windowPublisher) run(t *testing.T) {
	for {
		for p.sent.Load() < p.acked.Load()+p.window {
			if p.conn.PublishRequest(p.stream, p.acks.Subject, p.payload(p.sent.Add(1))) != nil {
				return
			}
		}
		ack, err := p.acks.NextMsg(time.Hour)
		if err != nil {
			return
		}
		if want := fmt.Sprintf(`{"stream":%q,"seq":%d}`, p.stream, p.acked.Load()+1); string(ack.Data) != want {
			t.Errorf("got PubAck %s, want %s", ack.Data, want)
			return
		}
		p.acked.Add(1)
	}
}

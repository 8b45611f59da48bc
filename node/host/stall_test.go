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
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/cluster"
	"weir/node/monitor"
	"weir/spec/ident"
	"weir/spec/soak"
)

// stallable is a host whose log can hang, and a client of it.
type stallable struct {
	schedule
	nc     *nats.Conn
	js     nats.JetStreamContext
	resume func()
}

func newStallable(t *testing.T, change func(*Options)) *stallable {
	s := &stallable{schedule: schedule{t: t, disk: newSlowDisk(memfs.New(memfs.Options{SectorBytes: 4096}), 0)}}
	s.host = newHost(t, t.TempDir(), func(o *Options) {
		o.Disk = s.disk
		o.Node.Storage.Log.SegmentBytes = 256 << 10
	}, change)

	s.resume = sync.OnceFunc(func() { close(s.disk.log.resume) })
	t.Cleanup(func() {
		s.resume()
		s.must(s.host.Shutdown())
	})
	s.nc, s.js = s.connect(s.host)
	return s
}

func (s *stallable) addStream(replicas int) {
	_, err := s.js.AddStream(&nats.StreamConfig{Name: "S", Replicas: replicas})
	s.must(err)
}

// hangOn is hang for a disk that has been fast.
func (s *stallable) hangOn(nc *nats.Conn) *nats.Subscription {
	log := &s.host.log
	s.await("the log to be idle, so that the append runs inline", func() bool {
		log.mu.Lock()
		defer log.mu.Unlock()
		log.inline.syncPeak = 0
		log.inline.answered.Store(0)
		return !log.busy && !log.idleArmed
	})
	return s.hang(nc)
}

// hang makes the log hang in the sync that a publish of a client causes. It returns the subscription for the PubAck.
func (s *stallable) hang(nc *nats.Conn) *nats.Subscription {
	s.disk.log.stalled.Store(true)
	acks, err := nc.SubscribeSync("ack")
	s.must(err)
	s.must(nc.PublishRequest("S", "ack", nil))
	s.await("the sync", s.disk.log.blocked.Load)
	return acks
}

func (s *stallable) expect(sub *nats.Subscription, want string) {
	s.t.Helper()
	m, err := sub.NextMsg(patience)
	s.must(err)
	if string(m.Data) != want {
		s.t.Fatalf("got %s, want %s", m.Data, want)
	}
}

func (s *stallable) stallText() string {
	return s.host.Snapshot(monitor.Want{Streams: true}).JetStream.Stall
}

func TestClientIsReadWhileItsAppendHangs(t *testing.T) {
	t.Parallel()
	s := newStallable(t, func(*Options) {})
	s.addStream(1)
	acks := s.hangOn(s.nc)

	core, err := s.nc.SubscribeSync("core")
	s.must(err)
	s.must(s.nc.PublishRequest("S", "ack", nil))
	s.must(s.nc.Publish("core", []byte("goes on")))
	s.expect(core, "goes on")

	s.resume()
	s.must(s.nc.PublishRequest("S", "ack", nil))
	for seq := 1; seq <= 3; seq++ {
		s.expect(acks, fmt.Sprintf(`{"stream":"S","seq":%d}`, seq))
	}
}

// newStallablePair returns two servers with a stream on both.
func newStallablePair(t *testing.T, change func(*Options)) (leader, follower *stallable) {
	var servers []*stallable
	var routes []cluster.Route
	for i := range 2 {
		s := newStallable(t, func(o *Options) {
			e := &o.Node.Engine
			e.ServerID, e.ServerName, e.Server = fmt.Sprint("N", i), fmt.Sprint("n", i), ident.Server(i+1)
			e.Cluster = engine.Cluster{Name: "C", Expected: 2}
			o.Cluster = &cluster.Options{Listen: "127.0.0.1:0", Routes: routes}
			change(o)
		})
		servers, routes = append(servers, s), []cluster.Route{{Address: s.host.ClusterAddr().String()}}
	}
	leader, follower = servers[0], servers[1]
	leader.host.awaitEngine(patience, func(e *engine.Engine, _ event.Time) bool { return e.View().Majority().Voters == 2 })
	leader.addStream(2)
	info, err := leader.js.StreamInfo("S")
	leader.must(err)
	if info.Cluster.Leader != "n0" {
		leader, follower = follower, leader
	}
	return leader, follower
}

func TestRouteIsReadWhileItsAppendHangs(t *testing.T) {
	soak.Only(t, soak.Elections)
	t.Parallel()
	leader, follower := newStallablePair(t, func(*Options) {})
	core, err := follower.nc.SubscribeSync("core")
	follower.must(err)
	_, err = follower.js.StreamInfo("S") // follows the subscription to the leader
	follower.must(err)

	acks := follower.hangOn(leader.nc)
	leader.must(leader.nc.Publish("core", []byte("goes on")))
	follower.expect(core, "goes on")

	follower.resume()
	leader.expect(acks, `{"stream":"S","seq":1}`)
}

// TestHungBackgroundSyncIsNoticed has no operation of the engine wait for the disk.
func TestHungBackgroundSyncIsNoticed(t *testing.T) {
	t.Parallel()
	s := newStallable(t, func(o *Options) { o.SyncInterval = 10 * time.Millisecond })
	s.addStream(1)
	s.hangOn(s.nc)

	s.await("the stall to be noticed", func() bool { return strings.Contains(s.stallText(), "write-ahead log") })
	s.resume()
	s.await("the stall to end", func() bool { return s.stallText() == "" })
}

func TestStoreThatGetsOnHasNotStalled(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a stall")
	}
	t.Parallel()
	s := newStallable(t, func(*Options) {})
	store := &s.host.store.workers[event.ShardOf(99)]
	s.await("the worker, whose place the test takes", func() bool {
		store.mu.Lock()
		defer store.mu.Unlock()
		wasBusy := store.busy
		store.busy = true
		return !wasBusy
	})
	defer store.end()

	s.host.View(func(e *engine.Engine, now event.Time) { e.DiskCallBegan(now, event.QueueOf(99)) })
	s.await("the stall to be noticed", func() bool { return strings.Contains(s.stallText(), "message store") })

	store.perform([]event.Op{{Kind: event.Keep, Group: 99}})
	s.await("a write without a completion to end it", func() bool { return s.stallText() == "" })
}

// watchedDisk is a slowDisk on which a look at the data directory takes as long as a sync of the log.
type watchedDisk struct {
	*slowDisk
	looks *atomic.Int64
}

func (d watchedDisk) Watch(string) (gone func() bool, release func() error, err error) {
	return func() bool {
		d.looks.Add(1)
		d.delay("/wal")
		return false
	}, func() error { return nil }, nil
}

func TestMonitoringDoesNotWaitForTheDisk(t *testing.T) {
	t.Parallel()
	var looks atomic.Int64
	s := newStallable(t, func(o *Options) { o.Disk = watchedDisk{o.Disk.(*slowDisk), &looks} })
	s.addStream(1)
	s.hangOn(s.nc)

	looks.Store(0)
	s.await("the stall to be noticed", func() bool { return s.stallText() != "" && looks.Load() > 0 })
	if n := looks.Load(); n != 1 {
		t.Errorf("%d threads wait for the disk on behalf of monitoring, want 1", n)
	}
}

func TestShutdownGivesUpOnAHungDisk(t *testing.T) {
	t.Parallel()
	s := newStallable(t, func(*Options) {})
	s.addStream(1)
	s.hangOn(s.nc)

	if err := s.host.shutdown(time.Millisecond); err == nil || !strings.Contains(err.Error(), "has not responded") {
		t.Errorf("got %v, want an error about the disk", err)
	}
}

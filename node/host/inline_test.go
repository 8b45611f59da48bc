package host

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/node/event"
	"weir/spec/soak"
)

func TestAppendsRunInlineOnlyWhileSyncsAreFast(t *testing.T) {
	const flash, volume = 100 * time.Microsecond, 2 * time.Millisecond
	for _, c := range []struct {
		name   string
		syncs  []time.Duration
		inline bool
	}{
		{"local flash", []time.Duration{flash, flash}, true},
		{"at the limit", []time.Duration{inlineSyncMax}, true},
		{"above the limit", []time.Duration{inlineSyncMax + 1}, false},
		{"a network volume", []time.Duration{volume, volume}, false},
		{"flash that has just become slow", []time.Duration{flash, flash, volume}, false},
		{"a volume after batches without a sync", []time.Duration{volume, 0, 0, 0}, false},
		{"flash long after it hung", append([]time.Duration{time.Minute}, slices.Repeat([]time.Duration{flash}, 100)...), true},
	} {
		var w worker
		w.init(nil)
		w.idleTimer.Stop()
		w.inline.timer, w.inline.armed = w.idleTimer, true // so that no timer takes the offer back
		for _, took := range c.syncs {
			w.inline.noteSync(took)
		}

		const reader = 7
		w.submit(event.Op{Kind: event.Persist})
		w.offer(reader, InlineBytesMax)

		offered, woken := w.inline.offeredTo.Load() == reader, len(w.wakeup) == 1
		if offered != c.inline || woken == c.inline {
			t.Errorf("%s: offered to the reader: %v; worker woken: %v", c.name, offered, woken)
		}
	}
}

// onNetworkVolume makes every sync of the log take 2 ms.
func onNetworkVolume(o *Options) {
	disk := o.Disk.(*slowDisk)
	disk.log.mean, disk.log.least = 0, 2*time.Millisecond
}

// expectSyncOnWorker fails if the sync that a publish of the client causes on this server runs on a reader.
func (s *stallable) expectSyncOnWorker(nc *nats.Conn) {
	s.t.Helper()
	log := &s.host.log
	s.await("the log to be idle, so that a reader could take the append", func() bool {
		log.mu.Lock()
		defer log.mu.Unlock()
		return !log.busy && !log.idleArmed
	})
	s.hang(nc)

	log.mu.Lock()
	defer log.mu.Unlock()
	if log.inline.running {
		s.t.Error("a reader waits for the sync of a slow disk")
	}
}

func TestSlowDiskHoldsNoReaderOfAClient(t *testing.T) {
	t.Parallel()
	s := newStallable(t, onNetworkVolume)
	s.addStream(1)
	s.expectSyncOnWorker(s.nc)
}

func TestSlowDiskHoldsNoReaderOfARoute(t *testing.T) {
	soak.Only(t, soak.Elections)
	t.Parallel()
	leader, follower := newStallablePair(t, onNetworkVolume)
	follower.expectSyncOnWorker(leader.nc)
}

func TestNoInlineAppendWhileAnotherClientAsks(t *testing.T) {
	const writer, getter readerID = 1, 2
	var in inlining
	if in.delaysOthers(writer, 0) {
		t.Error("a lone writer delays others")
	}

	in.noteAnswered(getter, time.Second)
	if !in.delaysOthers(writer, time.Second+time.Millisecond) {
		t.Error("the writer does not delay a client that has just been answered")
	}
	if in.delaysOthers(getter, time.Second+time.Millisecond) {
		t.Error("a client that both reads and writes delays others")
	}
	if in.delaysOthers(writer, time.Second+inlineQuiet) {
		t.Error("the writer delays a client that has stopped asking")
	}
}

func TestNoInlineAppendWhileAClientOfAFollowerAsks(t *testing.T) {
	soak.Only(t, soak.Elections)
	t.Parallel()
	leader, follower := newStallablePair(t, func(*Options) {})
	sparesRoute := func(s *stallable) bool { return readerID(s.host.log.inline.answered.Load()) == acrossRoute }

	_, err := follower.js.Publish("S", nil)
	follower.must(err)
	follower.await("both servers to notice the reads", func() bool {
		_, err := follower.js.GetMsg("S", 1)
		return err == nil && sparesRoute(leader) && sparesRoute(follower)
	})
}

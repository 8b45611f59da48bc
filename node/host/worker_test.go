package host

import (
	"runtime"
	"slices"
	"testing"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/spec/ident"
)

// TestWorkerStopsAfterAnInlineAppend stops a worker while the submitting goroutine executes an append itself.
func TestWorkerStopsAfterAnInlineAppend(t *testing.T) {
	var w worker
	w.init(nil)
	w.mu.Lock()
	w.begin()
	w.mu.Unlock()
	w.idleTimer.Stop()
	w.start()
	stopped := make(chan struct{})
	go func() {
		w.stop()
		close(stopped)
	}()
	for seen := false; !seen; runtime.Gosched() {
		w.mu.Lock()
		seen = w.stopped && len(w.wakeup) == 0
		w.mu.Unlock()
	}
	w.end()
	<-stopped
}

// TestWorkOfOthersEndsTheRestOfTheWorker checks that the idle callback runs again after inline appends, which the worker did not execute
// itself.
func TestWorkOfOthersEndsTheRestOfTheWorker(t *testing.T) {
	var w worker
	w.init(nil)
	rested := make(chan struct{})
	w.idle = func() bool {
		rested <- struct{}{}
		return false
	}
	w.start()
	for range 3 {
		<-rested
		w.mu.Lock()
		for w.busy {
			w.mu.Unlock()
			runtime.Gosched()
			w.mu.Lock()
		}
		w.begin()
		w.mu.Unlock()
		w.end()
	}
	<-rested
	w.stop()
}

// TestRestFollowsAChoreThatOutlastsItsTimer fires the idle timer after an append has ended but before the chore that follows it has.
func TestRestFollowsAChoreThatOutlastsItsTimer(t *testing.T) {
	var w worker
	w.init(nil)
	rested := make(chan struct{})
	w.idle = func() bool {
		rested <- struct{}{}
		return false
	}
	w.chore = func() {
		for resting := true; resting; runtime.Gosched() {
			w.mu.Lock()
			resting = w.idleArmed
			w.mu.Unlock()
		}
	}
	w.start()
	w.mu.Lock()
	w.ordered = true
	w.begin()
	w.mu.Unlock()
	w.end()
	<-rested
	w.stop()
}

func TestReadsOvertakeTheWritesOfOtherGroups(t *testing.T) {
	w := worker{readsFirst: true}
	w.init(nil)
	var ticket event.Ticket
	submit := func(kind event.OpKind, group ident.Group) {
		ticket++
		w.submit(event.Op{Kind: kind, Group: group, Ticket: ticket})
	}
	expect := func(want ...event.Ticket) {
		t.Helper()
		var got []event.Ticket
		for _, op := range w.begin() {
			got = append(got, op.Ticket)
		}
		if w.end(); !slices.Equal(got, want) {
			t.Fatalf("batch %v, want %v", got, want)
		}
	}
	for group := range ident.Group(4) {
		submit(event.Keep, group)
		submit(event.Save, group)
	}
	expect(1, 2)
	submit(event.Fetch, 3)
	submit(event.Save, 3)
	expect(7, 8, 9, 3, 4) // the read follows the earlier writes of its group, and one turn of the others follows it
	submit(event.Fetch, 0)
	expect(11, 5, 6)
	expect(10)
	expect()
}

// TestLogWaitsForBlocks checks that the log stalls while unwritten blocks exceed their memory limit.
func TestLogWaitsForBlocks(t *testing.T) {
	var p pool
	p.init(&Host{})
	block := event.Op{Kind: event.Keep, Blocks: []msgstore.BlockWrite{{Bytes: make([]byte, HeldBytesMax/2+1)}}}
	p.submit(&block)
	p.waitForRoom()
	block.Group++ // the limit is for all shards together
	p.submit(&block)
	done := make(chan bool)
	released := false
	go func() {
		p.waitForRoom()
		p.mu.Lock()
		defer p.mu.Unlock()
		done <- released
	}()
	p.mu.Lock()
	released = true
	batch := []event.Op{block, block}
	p.mu.Unlock()
	p.wrote(batch[:1])
	if !<-done {
		t.Fatal("the log went on before there was room")
	}
	p.wrote(batch[1:])
	if p.held != 0 {
		t.Fatalf("%d bytes are still held", p.held)
	}
}

// TestArchivesAreNotUnpackedOnTheDiskWorkers checks that an archive, which may take seconds to decode, delays no reads or writes.
func TestArchivesAreNotUnpackedOnTheDiskWorkers(t *testing.T) {
	var h Host
	h.store.init(&h)
	for _, w := range []*worker{&h.log, &h.unpack} {
		w.init(&h)
		w.idleTimer.Stop()
	}
	(*submitter)(&h).Submit([]event.Op{{Kind: event.Unpack}})
	if len(h.log.queue)+h.store.measure("").Pending > 0 || len(h.unpack.queue) != 1 || len(h.unpack.wakeup) != 1 {
		t.Errorf("queued: %d for the log, %d for the store, %d for unpacking", len(h.log.queue), h.store.measure("").Pending, len(h.unpack.queue))
	}
}

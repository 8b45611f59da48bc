package groupcommit

import (
	"weir/spec/assert"
	"weir/spec/ident"
)

// The server cannot see whether a client waits for its PubAck. It expects one message from each connection that had messages in the last
// sync and was quiet during that sync.
//
// Several synchronous publishers may share a connection. So a slow disk under steady load expects a successor to each message. If such
// publishers already take turns, their connection is never quiet. So that disk occasionally probes: it waits for busy connections too.

const (
	// slowDiskNanos is the resolution of timers. On a disk with shorter syncs, a wait that times out costs several syncs.
	slowDiskNanos = int64(1e6)
	// steadySyncs is how many syncs in a row make a steady load. Fewer may be those of a burst, which has no successors.
	steadySyncs = 4
	// probeEvery is the number of syncs from one probe to the next.
	probeEvery = 32
	// probesBeforeBackoff is how many probes may fail to make the connections quiet. Their clients then seem to await no PubAcks.
	probesBeforeBackoff = 4
	// probeRarely replaces probeEvery after that, which keeps the probes out of the 99th percentile of the latency.
	probeRarely = 512
	// slots is the most messages to expect. Connections are counted by their id modulo slots.
	slots = 256
)

// count has the messages that wait for the next sync, and those that are expected to join them.
type count struct{ present, missing int64 }

// expectedMessages counts the messages of the next sync, for all groups with a single voter.
type expectedMessages struct {
	all               count
	connections       [slots]count
	syncsSincePause   int // always 0 on a fast disk
	syncsWithArrivals int // syncs in a row during which a message has arrived
}

// Expects reports whether the next sync may wait for more messages.
func (d *Disk) Expects() bool { return d.expected.all.missing > 0 }

// Arrived records a message that waits for the next sync. from is 0 for the clients of other servers.
func (d *Disk) Arrived(from ident.Conn) {
	e := &d.expected
	if alone := !d.busy && e.all == (count{missing: 1}); alone {
		e.all.missing = 0 // one publisher may use several connections in turn
	}
	own := &e.connections[from%slots]
	own.present++
	e.all.present++
	d.Returned(from)

	keepsSending := d.busy && own.present > own.missing/4 // up to a quarter may be stragglers of the last wait
	if keepsSending && !e.probing() {
		e.all.missing -= own.missing
		own.missing = 0
	}
}

// Returned records that a client has sent its next request, whether that needs a sync or not.
func (d *Disk) Returned(from ident.Conn) {
	e := &d.expected
	if own := &e.connections[from%slots]; own.missing > 0 && !d.busy {
		own.missing--
		e.all.missing--
		d.wait.returned = true
	}
}

// probing reports whether the wait after the current sync includes busy connections. The first probe comes as soon as the load is steady.
func (e *expectedMessages) probing() bool {
	interval := probeEvery
	if e.syncsWithArrivals >= probesBeforeBackoff*probeEvery {
		interval = probeRarely
	}
	return e.syncsSincePause%interval == steadySyncs
}

// countSync records that a sync of that usual duration begins.
func (e *expectedMessages) countSync(sync int64, afterPause bool) {
	e.syncsSincePause++
	if afterPause || sync < slowDiskNanos {
		e.syncsSincePause = 0
	}
}

// expectSuccessors records that a sync has taken the messages that were present. Unless the disk may wait, no successors are expected.
func (e *expectedMessages) expectSuccessors(mayWait bool) {
	fromEach := int64(slots)
	if !mayWait || e.all.present > slots {
		fromEach = 0
	} else if e.syncsSincePause < steadySyncs {
		fromEach = 1
	}

	e.all = count{}
	for i := range e.connections {
		own := &e.connections[i]
		*own = count{missing: min(own.present, fromEach)}
		e.all.missing += own.missing
	}
	assert.True(e.all.missing <= slots, "expected messages <= slots", uint64(e.all.missing))
}

// endSync records that a sync is complete.
func (e *expectedMessages) endSync() {
	e.syncsWithArrivals++
	if e.all.present == 0 {
		e.syncsWithArrivals = 0
	}
}

package integration

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"weir/node/engine"
	"weir/transport/wire"
)

// disguise changes the greetings on some links, so that each end believes that the other cannot keep a queue. MQTT messages then cross as
// session copies, also between two systems that have sessions.
type disguise struct {
	// spared are the links that were open before.
	spared []leafWire
	// greetings has the latest true greeting of each end.
	greetings map[linkEnd][]byte
}

type linkEnd struct {
	wire leafWire
	at   *rig
}

// withoutQueues applies to the links that are opened from now on, until beginQueues.
func (f *linkedSites) withoutQueues() {
	f.disguise = &disguise{spared: slices.Clone(f.wires), greetings: map[linkEnd][]byte{}}
}

// apply changes the operations that one end of a link has sent. A nil disguise changes nothing.
func (d *disguise) apply(w leafWire, from *rig, ops []wire.Op) {
	const greeting, unable = 1, 2 // as in node/mqtt/internal/crossing
	if d == nil || slices.Contains(d.spared, w) {
		return
	}

	for _, op := range ops {
		// Without queues the frames are few and small, so none is divided between two messages.
		for rest := op.Payload; string(op.Subject) == "$MQTT.link" && len(rest) > 0; {
			size, used := binary.Uvarint(rest)
			frame := rest[used:][:size]
			rest = rest[used+len(frame):]
			if frame[0] == greeting {
				d.greetings[linkEnd{w, from}] = bytes.Clone(frame)
				frame[1] = unable
			}
		}
	}
}

// beginQueues ends withoutQueues. One server learns the truth at once, and gets the time to prepare its queues. The other ends of its links
// learn it only when the links are next carried.
func (f *linkedSites) beginQueues(first *rig) {
	d := f.disguise
	f.disguise = nil
	for _, w := range f.wires[len(d.spared):] {
		other := w.hub
		if other == first {
			other = w.site
		}
		first.out[w.conn].WriteString(queueFrame(d.greetings[linkEnd{w, first}]))
		first.send(w.conn, queueFrame(d.greetings[linkEnd{w, other}]))
	}

	for range 3 * time.Second / time.Duration(engine.TickNanosDefault) {
		first.sleep(engine.TickNanosDefault)
	}
}

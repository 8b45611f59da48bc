package overload

import (
	"encoding/json"
	"time"

	"weir/sim/internal/network"
	"weir/sim/internal/sites"
)

// What becomes of the leaf link before the load begins.
const (
	linkStays = iota
	linkIsReset
	// linkIsHalfOpen: only the leaf node notices the end of the link.
	linkIsHalfOpen
)

// moveLink has a client of the leaf node publish while the link moves to the stream's own server. The earlier messages still wait for a
// thin route then. They may fail, but must not be acknowledged behind the later ones.
func (r *run) moveLink(how int64) {
	const earlier, later, messageBytes = 24, 4, 64 << 10

	uplink := r.Uplinks[0]
	linked, next := r.hubServers()
	r.createOn(next, "MOVED")
	publisher := r.Edge.Connect(0)
	r.Sleep(time.Second) // interest spreads

	positions := make([]uint64, earlier+later)
	publish := func(from, to int) {
		for number := from; number < to; number++ {
			publisher.RequestAsync("MOVED", make([]byte, messageBytes), func(m *sites.Message) {
				var ack struct{ Seq uint64 }
				if m.Succeeded() && json.Unmarshal(m.Payload, &ack) == nil {
					positions[number] = ack.Seq
				}
			})
		}
	}

	route := r.Hub.Route(linked, next)
	route.Reshape(network.Shape{BytesPerSecond: 2 * messageBytes})
	publish(0, earlier)
	r.Sleep(100 * time.Millisecond)

	uplink.Up[linked].Reshape(network.Shape{Silent: how == linkIsHalfOpen})
	uplink.Reset()
	r.Expect("the next leaf link", func() bool { return uplink.Connected() && uplink.Hub != linked })
	r.Sleep(100 * time.Millisecond) // the handshake
	publish(earlier, earlier+later)
	r.Expect("the PubAcks on the next leaf link", func() bool { return positions[earlier+later-1] != 0 })

	route.Reshape(network.Shape{})
	r.Sleep(time.Second)
	uplink.Up[linked].Reshape(network.Shape{})
	r.judgeOrder(positions)
}

package workload

import (
	"weir/model/effect"
	"weir/sim/world"
	"weir/spec/ident"
)

// A client that gets no answer to a publish may write a newer value through another server. So a server that has been cut off for longer
// than clients wait must not pass the publish on afterwards. Linearizability does not ask for that, because it lets a write without an answer
// take effect at any later time.

// repeatMax is how long after its arrival a server may still repeat a publish. That is five seconds on a clock that may run a fifth slower
// than true time.
const repeatMax = 5 * second * 5 / 4

// write is a publish that expects an answer.
type write struct {
	*call
	// unanswered is set once the client has given up, if nothing had kept its server from reading the publish at once.
	unanswered bool
}

// noteWrite records a request if it is a publish of the plan's clients, whose values are unique.
func (l *Workload) noteWrite(k *call, body []byte) {
	if value := valueOf(body); value != 0 && k.needs.kind == kindPublish && !k.client.checksItself {
		k.write = &write{call: k}
		l.writes[value] = k.write
	}
}

// noteUnanswered is called for a request that ends without an answer.
func (l *Workload) noteUnanswered(k *call) {
	if link := k.needs.link; k.write != nil && !k.needs.silent {
		k.write.unanswered = link.Disturbance(k.at) == "" && l.world.Disconnection(1<<link.Machine(), k.at) == ""
	}
}

// checkStoredInTime checks a message when the first replica stores it. Its timestamp says when the leader accepted it.
func (l *Workload) checkStoredInTime(group ident.Group, stored *effect.Effect) {
	value := valueOf(stored.Payload)
	w := l.writes[value]
	if w == nil || w.needs.group != group {
		return
	}
	delete(l.writes, value)

	waited := stored.Time - world.Epoch - l.world.ClockAhead() - w.at
	if !w.unanswered || waited <= repeatMax {
		return
	}
	// A leader that was paused, or whose disk was slow, may have had the first attempt all the time.
	server := w.needs.link.Machine()
	if l.world.IsolationOf(server, w.at) > repeatMax && !l.world.HeldUp(w.at) {
		l.wrong("stored-late", "a publish on %s, which client %d sent to node %d at %d ms, was accepted %d ms later, after that node was cut off",
			w.subject, w.client.index, server, w.at/1_000_000, waited/1_000_000)
	}
}

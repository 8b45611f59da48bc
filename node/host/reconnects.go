package host

import (
	"weir/node/event"
	"weir/transport/mqttwire"
)

// An MQTT client that connects again takes over its old connection, and the engine ignores the remaining packets of that connection. If the
// CONNECT overtook them in another lane, their messages would be lost, and the will would be published in spite of a DISCONNECT. So a
// CONNECT waits in the lane in which its client ID has an input already. The IDs of all accounts count alike, which can only delay a CONNECT.

// mqttInputs counts the queued inputs of each MQTT client ID by lane. It has no entry without an input.
type mqttInputs map[string][timerLane]int32

// add counts an input that is about to be queued, and may change its lane.
func (m mqttInputs) add(q *queuedInput) {
	counts := m[q.mqttClient]
	if in := &q.inputs[0]; in.Kind == event.Packets && in.Packets[0].Type == mqttwire.CONNECT {
		for lane, n := range counts {
			if n > 0 {
				q.lane = inputLane(lane)
			}
		}
	}
	counts[q.lane]++
	m[q.mqttClient] = counts
}

// remove undoes add for an input that leaves the queue.
func (m mqttInputs) remove(q *queuedInput) {
	counts := m[q.mqttClient]
	counts[q.lane]--
	if counts == [timerLane]int32{} {
		delete(m, q.mqttClient)
	} else {
		m[q.mqttClient] = counts
	}
}

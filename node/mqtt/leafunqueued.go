package mqtt

import (
	"weir/model/mqtt"
	"weir/node/broker/session"
	"weir/node/mqtt/internal/crossing"
	"weir/node/mqtt/internal/linkwire"
)

// The message of an exporting account's client crosses the links of an importer at once, marked as queued, and enters their queues only
// afterwards. If the importer has no storage for it by then, the sessions and streams at the other ends would wait for it in vain, although
// the links work. So each server sends it on the connections whose queues it holds, as a frame that is neither numbered nor acknowledged.

// spreadUnqueued follows an Import that the leaf queues should have taken, and have not.
func (l *link) spreadUnqueued(op *mqtt.Op) {
	l.service.sendToGateways(linkwire.Unqueued, l.name, op)
	l.service.leafs.sendUnqueued(l.account.Name(), &op.Message)
}

// takeUnqueued handles the Unqueued of another server.
func (s *Service) takeUnqueued(m *linkwire.Message) error {
	op, err := operationOf(m, mqtt.Import)
	if err == nil {
		s.leafs.sendUnqueued(string(m.Account), &op.Message)
	}
	return err
}

func (es *leafEnds) sendUnqueued(account string, m *mqtt.Message) {
	version := mqtt.VersionAt(es.service.Step.Wall, m.Payload)
	for _, e := range es.ends {
		if e.account.name != account || e.closed || e.carrier == nil || e.carrier.hold.state != held || e.queue.Mode() != session.KeepsAll {
			continue
		}
		// A message that the queue may not have has crossed without the mark.
		if queued, retained := e.queue.Permit(m.Subject); queued {
			s := &e.carrier.sender
			s.frame.Item = crossing.Item{Message: *m, Crossing: mqtt.Crossing{Version: version}}
			s.frame.Item.Retain = m.Retain && retained
			s.sendItem()
		}
	}
}

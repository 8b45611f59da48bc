package invariant

import (
	"bytes"
	"hash/crc64"
	"maps"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/header"
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/spec/ident"
	"weir/transport/wire"
)

// A leaf link marks the live form of an MQTT message as queued, so that the sessions and streams at the far end wait for the link's queue
// instead. If the queue has not taken the message, they never get it. node/broker/session/leafcrossing.go has that contract. Clients notice
// a breach much later, if at all, so each marked message at QoS 1 or 2 is compared, as it arrives, with what the sender's site has applied:
//
//   - The message must be in the log of the site's sessions, unless it is relayed or imported, and so may be logged later.
//   - If the far end had asked for the message when it was logged, the far end's queue must have taken it. For a relayed message, that is
//     checked as soon as it has been both marked and logged.
//
// The check sees what is on the wire and what the table shows to monitoring, so the server has no code for it. The table does not show
// which messages wait behind a window. A queue that has such a backlog while its link is up therefore counts as having taken every stored
// message. Messages are known only by subject and payload, so an equal message can hide a breach.

// classUnqueuedMark is the class of a message that is marked as queued, and that its queue has not taken.
const classUnqueuedMark = "mqtt-marked-but-not-queued"

// queuedMark is the queue group by which a link marks a message.
const queuedMark = subs.SpokeGroupPrefix + "queued"

// queuedMarks is the record of one site.
type queuedMarks struct {
	// logged has the hashes of the payloads that the site's sessions have logged, and arrived those that have come over its links.
	logged, arrived map[uint64]bool
	// incomplete is set once an entry of a session stream could not be read.
	incomplete bool
	fates      map[queuedMessage]fate
	tables     map[ident.Group]*tableView
}

// queuedMessage names a message and the far end of a queue.
type queuedMessage struct {
	far, subject string
	payload      uint64
}

// fate is what is known of a queuedMessage. The contract is broken if it is marked and missed, and not excused.
type fate struct {
	marked bool
	// missed is set if the far end had asked for the message when it was logged, and the queue has not taken it.
	missed bool
	// excused is set if the queue may have taken the message, or the far end had not asked. One publish may be logged several times.
	excused bool
}

// tableView is a session table after the entry with an index.
type tableView struct {
	index  uint64
	queues map[string]queueView // by id
	// crossed has the positions up to which the table has taken messages from other sites.
	crossed marks.List
}

// queueView is the queue of a link between two entries.
type queueView struct {
	mqtt.SessionInfo
	// offered are the sequences of the messages that are being sent. hidden counts the other messages.
	offered []uint64
	hidden  int
}

var payloadTable = crc64.MakeTable(crc64.ECMA)

func payloadHash(payload []byte) uint64 { return crc64.Checksum(payload, payloadTable) }

func newQueuedMarks() queuedMarks {
	return queuedMarks{
		logged: map[uint64]bool{}, arrived: map[uint64]bool{}, fates: map[queuedMessage]fate{}, tables: map[ident.Group]*tableView{},
	}
}

// LeafOpsArrived checks the operations that the server has got over a leaf link. sender is the server at the other end. site is the name of
// the receiver's site, and mayImport says that the sender has several accounts.
func (m *Monitor) LeafOpsArrived(ops []wire.Op, site string, sender *Monitor, mayImport bool) {
	for i := range ops {
		op := &ops[i]
		qos, ofMQTT := bytes.CutPrefix(op.Header, []byte(header.MQTTStart))
		if !ofMQTT {
			continue
		}
		payload := payloadHash(op.Payload)
		m.checker.queuedMarks.arrived[payload] = true

		// A message at QoS 0 is also marked if it is sent behind the queue, without entering it.
		acknowledged := bytes.HasPrefix(qos, []byte("1")) || bytes.HasPrefix(qos, []byte("2"))
		if !acknowledged || !bytes.Contains(op.Args, []byte(queuedMark)) {
			continue
		}
		ch, record := sender.checker, &sender.checker.queuedMarks
		if !record.logged[payload] && !record.arrived[payload] && !mayImport && !record.incomplete {
			ch.Violate(classUnqueuedMark, "%s marks a message on %s as queued for %s, but no server has logged it", sender.Name, op.Subject, site)
		}
		// A queue has the name of the far end's cluster, or else of its only server.
		for _, far := range []string{site, m.Name} {
			ch.updateFate(queuedMessage{far: far, subject: string(op.Subject), payload: payload}, fate{marked: true})
		}
	}
}

// updateFate adds to what is known of a message, and checks the contract.
func (ch *Checker) updateFate(message queuedMessage, news fate) {
	f := ch.queuedMarks.fates[message]
	f = fate{marked: f.marked || news.marked, missed: f.missed || news.missed, excused: f.excused || news.excused}
	ch.queuedMarks.fates[message] = f
	if f.marked && f.missed && !f.excused {
		ch.Violate(classUnqueuedMark, "a message on %s is marked as queued for %s, which has asked for it, but the queue has not taken it",
			message.subject, message.far)
	}
}

// noteQueuedMessages records what the queues of links have done with the messages of an entry that has just been applied.
func (m *Monitor) noteQueuedMessages(at applied, effects []effect.Effect) {
	s, record := m.stream(at.group), &m.checker.queuedMarks
	if s == nil || s.MQTT() == nil {
		return
	}
	e := m.ledger(at.group).at(at.index)
	if e == nil {
		record.incomplete = true
		return
	}
	var ops []mqtt.Op
	if e.kind == 0 {
		ops = mqttOpsOf(e.data)
	}
	for i := range ops {
		if carried := messageOf(&ops[i]); carried != nil {
			record.logged[payloadHash(carried.Payload)] = true
		}
	}

	before := record.tables[at.group]
	if before == nil {
		before = &tableView{}
	}
	if at.index <= before.index {
		return // another replica has been here
	}
	after := &tableView{index: at.index, queues: viewQueues(s.MQTT()), crossed: before.crossed}
	record.tables[at.group] = after
	if before.index+1 != at.index {
		before = &tableView{} // nothing is known of the filters before this entry
	}

	for i := range ops {
		op := &ops[i]
		isNewCross := after.noteCrossed(s.MQTT(), op)
		// The table skips a retained message from another site if it has a newer value.
		if op.Kind == mqtt.Publish || op.Kind == mqtt.PublishFromLink && isNewCross && !op.Message.Retain {
			m.checker.judgeQueues(op, before, after, storedUnder(op.Message.Subject, effects))
		}
	}
}

// judgeQueues records for each queue whether it has missed the message of a Publish or a Cross. stored are the sequences that the message
// may have got.
func (ch *Checker) judgeQueues(op *mqtt.Op, before, after *tableView, stored []uint64) {
	if op.Message.QoS == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(after.queues)) {
		now := after.queues[id]
		// The message may be anywhere in its entry, so a filter counts only if it was there both before and after.
		earlier, existed := before.queues[id]
		missed := existed && earlier.asksFor(op) && now.asksFor(op) && !mayHaveTaken(&earlier, &now, stored)
		message := queuedMessage{far: now.Leaf.Name, subject: string(op.Message.Subject), payload: payloadHash(op.Message.Payload)}
		ch.updateFate(message, fate{missed: missed, excused: !missed})
	}
}

// asksFor reports whether the far end of a queue has a filter by which it is promised the message of a Publish or a Cross.
func (q *queueView) asksFor(op *mqtt.Op) bool {
	promised := mqtt.WantedBySession
	switch {
	case op.Kind == mqtt.Publish && q.Connected:
		promised |= mqtt.WantedByStream | mqtt.WantedWhileLinked
	case op.Kind == mqtt.Publish, q.Leaf.Dialed && op.Envelope.Flags&(mqtt.BetweenLeafNodes|mqtt.ResentRetained) == 0:
		// The streams of one leaf node are not promised the messages of another, so a relayed message counts only on its way to a hub.
		promised |= mqtt.WantedByStream
	}
	return slices.ContainsFunc(q.Subscriptions, func(filter *mqtt.Subscription) bool {
		return filter.Want()&promised != 0 && subject.Matches(op.Message.Subject, filter.Filter.Pattern)
	})
}

// mayHaveTaken reports false if a queue has certainly taken none of some sequences during an entry.
func mayHaveTaken(before, after *queueView, stored []uint64) bool {
	switch {
	case len(stored) == 0:
		return false
	case before.Dropped != after.Dropped || before.Connected != after.Connected || before.LeftAt != after.LeftAt:
		return true // the message may have left the queue again, and a drop is reported
	case !after.Connected:
		return after.hidden != before.hidden
	default:
		return after.hidden > 0 || slices.ContainsFunc(stored, func(seq uint64) bool { return slices.Contains(after.offered, seq) })
	}
}

// noteCrossed reports whether the table has taken the position of an operation for the first time, as opposed to refusing or skipping it.
func (v *tableView) noteCrossed(table *mqtt.Table, op *mqtt.Op) bool {
	at := op.Envelope.At
	if op.Kind != mqtt.PublishFromLink && op.Kind != mqtt.SkipFromLink || v.crossed.Passed(at) {
		return false
	}
	for id := range v.queues { // order-free: any one decides
		if table.Session(id).ReceivedPositions().Passed(at) {
			v.crossed.Advance(at)
			return true
		}
	}
	return false
}

func viewQueues(table *mqtt.Table) map[string]queueView {
	views := map[string]queueView{}
	for _, info := range table.Leafs() {
		if info.Leaf.Stream != "" {
			continue
		}
		view := queueView{SessionInfo: info}
		view.Subscriptions = slices.Clone(info.Subscriptions)
		for _, d := range table.Session(info.ClientID).Offered(0) {
			view.offered = append(view.offered, d.Seq)
		}
		view.hidden = info.Queued + info.InFlight - len(view.offered)
		views[info.ClientID] = view
	}
	return views
}

// storedUnder returns the sequences of the MQTT messages on a subject that some effects store.
func storedUnder(to []byte, effects []effect.Effect) (seqs []uint64) {
	for i := range effects {
		if f := &effects[i]; f.Kind == effect.Store && bytes.Equal(bytes.TrimPrefix(f.Subject, []byte(stream.MQTTPrefix)), to) {
			seqs = append(seqs, f.Seq)
		}
	}
	return seqs
}

// mqttOpsOf returns the operations of MQTT sessions in a log entry.
func mqttOpsOf(entry []byte) (ops []mqtt.Op) {
	batch, err := command.Read(entry)
	for cmd := new(command.Command); err == nil && batch.Next(cmd); {
		for r := fields.NewReader(cmd.Payload); cmd.Kind == command.MQTT && r.Len() > 0; {
			var op mqtt.Op
			op.Read(&r)
			ops = append(ops, op)
		}
	}
	return ops
}

// messageOf returns the message that an operation publishes, at once or as a will, or nil.
func messageOf(op *mqtt.Op) *mqtt.Message {
	switch {
	case op.Kind.Connects():
		return op.Login.Will
	case len(op.Message.Subject) > 0:
		return &op.Message
	}
	return nil
}

package invariant

import (
	"slices"

	"weir/model/command"
	"weir/model/mqtt"
	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// MQTTTap is NATSTap for an MQTT connection.
type MQTTTap struct {
	monitor *Monitor
	conn    ident.Conn
	parser  *mqttwire.Parser // nil before CONNECT
	packets []mqttwire.Packet
	// awaited has Commits.entries at the arrival of the first packet that asks for each answer. Both sides may repeat their packets.
	awaited map[mqttAnswer]uint64
	// unanswered counts the packets that still wait for each answer.
	unanswered map[mqttAnswer]int
	// hidesRefusals is set for a user of version 3.1.1, whose forbidden messages are dropped and acknowledged.
	hidesRefusals bool
}

// mqttAnswer identifies a packet of the server.
type mqttAnswer struct {
	packet mqttwire.Type
	id     uint16
}

var (
	// mqttAnswers has the answer to each packet of a client. A PUBLISH at QoS 2 gets a PUBREC instead.
	mqttAnswers = map[mqttwire.Type]mqttwire.Type{
		mqttwire.CONNECT: mqttwire.CONNACK, mqttwire.SUBSCRIBE: mqttwire.SUBACK, mqttwire.UNSUBSCRIBE: mqttwire.UNSUBACK,
		mqttwire.PUBLISH: mqttwire.PUBACK, mqttwire.PUBREC: mqttwire.PUBREL, mqttwire.PUBREL: mqttwire.PUBCOMP,
	}
	// mqttOps has the operation that each answer confirms.
	mqttOps = map[mqttwire.Type]mqtt.OpKind{
		mqttwire.CONNACK: mqtt.Connect, mqttwire.SUBACK: mqtt.Subscribe, mqttwire.UNSUBACK: mqtt.Unsubscribe,
		mqttwire.PUBACK: mqtt.Publish, mqttwire.PUBREC: mqtt.Publish, mqttwire.PUBREL: mqtt.Received, mqttwire.PUBCOMP: mqtt.Release,
	}
)

// TapMQTT returns the tap for a new connection, or nil if the run has no Commits.
func (m *Monitor) TapMQTT(conn ident.Conn) *MQTTTap {
	if m.checker.Commits == nil {
		return nil
	}
	return &MQTTTap{monitor: m, conn: conn, awaited: map[mqttAnswer]uint64{}, unanswered: map[mqttAnswer]int{}}
}

// Arrived notes packets of the client before the server sees them.
func (t *MQTTTap) Arrived(packets []mqttwire.Packet) {
	if t == nil {
		return
	}
	for i := range packets {
		p := &packets[i]
		answer, isAnswered := mqttAnswers[p.Type]
		switch {
		case !isAnswered, p.Type == mqttwire.PUBLISH && t.hidesRefusals:
			continue
		case p.Type == mqttwire.CONNECT:
			t.parser = mqttwire.NewClientParser(p.Connect.Version, mqttwire.Limits{})
			t.hidesRefusals = p.Connect.Version != mqttwire.V5 && len(p.Connect.Username) > 0
		case p.Type == mqttwire.PUBLISH && p.QoS == 2:
			answer = mqttwire.PUBREC
		}
		key := mqttAnswer{answer, p.ID}
		// These answers free their packet id, so its next use needs a commit of its own. At QoS 2, a step may be repeated after its answer.
		freesID := answer == mqttwire.PUBACK || answer == mqttwire.SUBACK || answer == mqttwire.UNSUBACK
		isNew := freesID && !p.Dup && t.unanswered[key] == 0
		if _, seen := t.awaited[key]; !seen || isNew {
			t.awaited[key] = t.monitor.checker.Commits.entries
		}
		t.unanswered[key]++
	}
}

// Leaving checks bytes that the server is writing to the client.
func (t *MQTTTap) Leaving(data []byte) {
	for t != nil && t.parser != nil && len(data) > 0 {
		packets, used, failure := t.parser.Feed(data, t.packets[:0])
		if failure != nil {
			return // The client reports that.
		}
		t.packets, data = packets, data[used:]
		for i := range packets {
			t.checkAnswer(&packets[i])
		}
	}
}

func (t *MQTTTap) checkAnswer(p *mqttwire.Packet) {
	key := mqttAnswer{p.Type, p.ID}
	entries, awaited := t.awaited[key]
	t.unanswered[key] = max(t.unanswered[key]-1, 0)
	if !awaited || p.Reason.Failed() || slices.ContainsFunc(p.Reasons, mqttwire.Reason.Failed) {
		return
	}

	wanted := change{kind: command.MQTT, op: mqttOps[p.Type], conn: t.conn, number: uint64(p.ID)}
	if p.Type == mqttwire.SUBACK || p.Type == mqttwire.UNSUBACK {
		wanted.number = 0 // The log does not have their packet ids.
	}
	if ch := t.monitor.checker; !ch.Commits.appliedSince(entries, wanted) {
		ch.objectTo("mqtt-confirmed-before-commit", "node %d sends %v %d on connection %d, but no server has applied its operation (%v)",
			t.monitor.Index, p.Type, p.ID, t.conn, wanted.op)
	}
}

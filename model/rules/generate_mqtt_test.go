package rules_test

import (
	"weir/model/command"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/spec/ident"
)

// mqttCommand returns a command for a stream that holds MQTT sessions: operations of the clients of one of two servers, or a tick.
func (g *generator) mqttCommand() command.Command {
	if g.oneIn(6) {
		return g.tick()
	}

	if sessions := g.stream.MQTT(); sessions != nil && g.stream.Version().Has(rules.MQTTControls) && g.oneIn(20) {
		limits := mqtt.Limits{Queued: pick[uint32](g, 2, 100), Expiry: pick[uint32](g, 5, mqtt.NeverExpires)}
		control := pick(g, limits.Control(), mqtt.EndSession("u"), mqtt.RemoveRetained(mqtt.Filter{Pattern: g.filter()}), sessions.PlanEviction(100, 0).Control)
		if g.links && g.oneIn(2) {
			control = g.linkControl(sessions)
		}
		return command.MQTTControlArgs{Control: control}.Command()
	}

	next := &g.mqttBatches[g.IntN(len(g.mqttBatches))]
	if restarted := g.oneIn(60); restarted {
		*next = mqtt.Batch{Server: next.Server, Epoch: next.Epoch + 1, First: 1}
	}
	if sessions := g.stream.MQTT(); sessions != nil && g.oneIn(2) {
		if known := sessions.Gateway(next.Server); known != nil && known.Epoch == next.Epoch {
			next.Noticed = known.Noticed + uint64(len(known.Notices))
		}
	}
	next.Full = g.oneIn(20)
	if g.links && g.version >= rules.V18 {
		g.boundBatch(next)
	}

	c := command.Command{Kind: command.MQTT, Header: next.Append(nil)}
	for range 1 + g.IntN(4) {
		c.Payload = new(g.mqttOp()).Append(c.Payload)
		next.First++
	}
	return c
}

func (g *generator) mqttOp() mqtt.Op {
	if g.links && g.oneIn(2) {
		return g.linkOp()
	}
	op := mqtt.Op{Conn: ident.Conn(1 + g.IntN(2)), PacketID: uint16(1 + g.IntN(6)), SessionExpiry: pick[uint32](g, 0, 5, mqtt.NeverExpires)}

	switch n := g.IntN(100); {
	case n < 12:
		op.Kind = mqtt.Connect
		op.Login = &mqtt.Login{
			ClientID: pick(g, "u", "v", "w", "x", "y", "z"), Clean: g.oneIn(4), SessionExpiry: op.SessionExpiry,
			Window: pick[uint16](g, 1, 3, 100), QueueMax: pick[uint32](g, 2, 100),
			Will: pick(g, nil, new(g.mqttMessage())), WillDelay: pick[uint32](g, 0, 2),
		}
		if g.links && g.version >= rules.V18 && g.oneIn(2) { // the bounds of a batch hold only for such sessions
			op.Login.QueueMax = mqtt.NoMaxQueued
		}
	case n < 17:
		op.Kind, op.DiscardWill = mqtt.Disconnect, g.oneIn(2)
	case n < 35:
		op.Kind = pick(g, mqtt.Subscribe, mqtt.Subscribe, mqtt.Subscribe, mqtt.Unsubscribe)
		op.Filter = mqtt.Filter{Pattern: g.filter(), Group: pick(g, "", "", "g")}
		op.Options = mqtt.Options{QoS: uint8(g.IntN(3)), NoLocal: g.oneIn(4), RetainAsPublished: g.oneIn(4), Identifier: g.Uint32N(3)}
		op.Retained = pick(g, mqtt.RetainedAlways, mqtt.RetainedIfNew, mqtt.RetainedNever)
	case n < 65:
		op.Kind, op.Message = mqtt.Publish, g.mqttMessage()
		op.CloseIfRefused, op.Checksum = g.oneIn(2), g.Uint32N(2)
	default:
		op.Kind = pick(g, mqtt.Ack, mqtt.Ack, mqtt.Release, mqtt.Received, mqtt.Complete, mqtt.Discard, mqtt.Decline)
	}
	return op
}

func (g *generator) mqttMessage() mqtt.Message {
	return mqtt.Message{
		Subject: []byte(g.subject()), Payload: make([]byte, g.IntN(4)), QoS: uint8(g.IntN(3)), Retain: g.oneIn(3), Expiry: pick[uint32](g, 0, 0, 3),
	}
}

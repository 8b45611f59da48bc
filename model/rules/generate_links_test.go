package rules_test

import (
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/spec/ident"
)

// This file draws what the MQTT sessions get from leaf connections, importing accounts and NATS clients.

// The connections of leaf queues follow those of the two clients. A hub, two leaf nodes and a parked queue take turns at them.
const firstLeafConn, leafConns = 3, 3

// linkControl returns a control that concerns leaf queues, or nil.
func (g *generator) linkControl(sessions *mqtt.Table) []byte {
	if leafs := sessions.Leafs(); len(leafs) > 0 && g.oneIn(3) {
		return mqtt.EndSession(pick(g, leafs...).ClientID)
	}
	return sessions.PlanLeafEviction(100, 0, g.oneIn(2)).Control
}

func (g *generator) linkOp() mqtt.Op {
	op := mqtt.Op{Conn: ident.Conn(firstLeafConn + g.IntN(leafConns)), Leaf: &mqtt.LeafArgs{}}

	switch n := g.IntN(100); {
	case n < 20:
		op.Kind = pick(g, mqtt.OpenLeaf, mqtt.OpenLeaf, mqtt.OpenLeaf, mqtt.OpenLeaf, mqtt.PrepareLeaf, mqtt.IdleLeaf)
		op.Leaf.Login = g.leafLogin()
		if g.version.Has(rules.MQTTSitesKeepQueues) && g.oneIn(8) {
			op.Kind = mqtt.ProbeLeaf
		}
	case n < 28:
		op.Kind, op.SessionExpiry = mqtt.Disconnect, mqtt.NeverExpires
	case n < 45:
		op.Kind, op.Leaf.IsCompleteList = mqtt.SetLeafFilters, g.oneIn(2)
		op.Leaf.Filters = []mqtt.LinkFilter{{Pattern: g.filter(), Want: mqtt.Want(g.IntN(8))}}
		op.Leaf.ReceivedPositions = pick(g, nil, nil, &marks.List{})
		if g.version.Has(rules.MQTTSendersKeepOverflow) && g.oneIn(3) {
			op.Leaf.Filters[0].Want |= mqtt.WantedByStream | mqtt.WantedBySlowStream
			op.Leaf.SlowStreams = "R"
		}
	case n < 55:
		op.Kind, op.Leaf.AckedThrough, op.Leaf.ForbiddenCount = mqtt.AckLeaf, g.Uint64N(20), g.Uint64N(2)
	case n < 60:
		op.Kind, op.Message, op.Leaf.Stream = mqtt.Park, g.mqttMessage(), "R"
		if g.version.Has(rules.MQTTSendersKeepOverflow) && marks.CanCarry(op.Message.Header) {
			offer := marks.Offer{At: marks.Position{Run: 1, Number: g.Uint64N(8)}, After: marks.Position{Run: 1, Number: g.Uint64N(3)}}
			op.Message.Header = offer.AppendHeader(nil, op.Message.Header)
		}
	case n < 80:
		op.Kind, op.Message, op.SkipsSharedSubs = pick(g, mqtt.PublishFromLink, mqtt.PublishFromLink, mqtt.PublishFromLink, mqtt.SkipFromLink), g.mqttMessage(), g.oneIn(4)
		op.Envelope = mqtt.LinkEnvelope{
			Offer: marks.Offer{At: marks.Position{Run: 1 + g.Uint64N(50), Number: g.Uint64N(30)}},
			Flags: pick(g, 0, 0, mqtt.EnvelopeFlags(g.IntN(16))), Publisher: g.Uint32N(2),
			Version: mqtt.Version{Stamp: g.now + g.Int64N(4e9) - 2e9},
		}
	case n < 90:
		op.Kind, op.Message, op.EntersLeafQueues, op.Delivered = mqtt.Import, g.mqttMessage(), g.oneIn(2), g.oneIn(8)
		if g.version.Has(rules.MQTTImportsCrossOn) && op.EntersLeafQueues && g.oneIn(2) {
			op.Arrival = mqtt.Arrival{Flags: pick(g, 0, mqtt.DelayedByOutage, mqtt.ResentRetained), Hub: pick(g, 0, g.leafLogin().FarSystemID())}
			op.Arrival.At, op.Arrival.Repeated = marks.Position{Run: g.Uint64N(3), Number: g.Uint64N(8)}, g.oneIn(2)
		}
	default:
		op.Kind, op.Message, op.AtLeafNode = mqtt.Post, g.mqttMessage(), g.oneIn(4)
	}

	// Two such messages fill the first window of a leaf queue.
	if g.oneIn(8) {
		op.Message.Payload = make([]byte, mqtt.LeafWindowBytesMin/2)
	}
	return op
}

func (g *generator) leafLogin() *mqtt.LeafLogin {
	if g.oneIn(10) {
		return &mqtt.LeafLogin{ParkedStream: "R"}
	}

	login := &mqtt.LeafLogin{Name: pick(g, "a", "b"), SystemHash: 1 + g.Uint64N(2), MessageOrigin: mqtt.FromLeafNode, WantsEverything: !g.oneIn(4), Isolated: g.oneIn(6)}
	if g.oneIn(3) {
		login.IsHub, login.MessageOrigin, login.RemoteID = true, mqtt.FromHub, 1
	}
	if g.oneIn(6) {
		login.Permissions.Deny = []string{pick(g, "s.b", mqtt.RetainedPrefix+">")}
	}
	if g.version.Has(rules.MQTTSitesKeepQueues) && !g.oneIn(4) {
		login.Identity = mqtt.LeafIdentity{
			Account: 1, User: g.Uint64N(3), Directory: g.Uint64N(3), Domain: pick(g, "", "d"), HasConfiguredName: !g.oneIn(3), Restored: g.oneIn(4),
			History: mqtt.NewLinkHistory(g.Uint64N(3), []string{pick(g, "x", "y", "z")}),
		}
	}
	return login
}

// boundBatch gives a batch the bounds of a leader that is short of memory, of storage, or of neither.
func (g *generator) boundBatch(b *mqtt.Batch) {
	b.Memory, b.Room = mqtt.MemoryBound{}, mqtt.Room{}
	if g.oneIn(5) {
		b.Memory = mqtt.MemoryBound{Bytes: 2 * mqtt.BytesPerMessage, Spared: 1}
		b.Room.Memory, b.Room.LongestElsewhere = mqtt.Pool{End: 4 * mqtt.BytesPerMessage, Size: 2 * mqtt.BytesPerMessage}, g.Int64N(4)
	}
	if g.oneIn(5) {
		b.Room.Storage = mqtt.StorageBound{Pool: mqtt.Pool{End: 400, Size: 200}, Ceiling: 500, Offline: 60, Connected: 200}
	}
}

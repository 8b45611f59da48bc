package mqtt

import (
	"fmt"
	"slices"
	"testing"

	"weir/model/effect"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// The recorded logs in model/rules do not reach the rules in this file. Each test applies the same operations at the version before a change,
// as a replay does, and at the version of the change.

func fixtureAt(version rules.Version) *fixture {
	f := newFixture()
	f.version = version
	return f
}

// removals counts the removals of retained messages that the table remembers.
func (f *fixture) removals() (count int) {
	for _, v := range f.retained.Slots() {
		if v != nil && v.Removal {
			count++
		}
	}
	return count
}

func TestRefusedRetainedMessageRemovesTheOlderOneFromVersion7(t *testing.T) {
	for version, stored := range map[rules.Version]int{6: 1, 7: 0} { // order-free: independent cases
		f := fixtureAt(version)
		retained := publishOp(1, "t", 0, 1)
		retained.Message.Retain = true
		f.do(connectOp(1, "a"), retained)

		f.Apply((&Batch{Server: 1, Epoch: 1, First: f.applied + 1, Full: true}).Append(nil), retained.Append(nil))
		expect(t, fmt.Sprint("stored messages at version ", version), len(f.sizes), stored)
	}
}

func TestEffectOfAWillSaysThatItIsRetainedFromVersion7(t *testing.T) {
	for version, marked := range map[rules.Version]bool{6: false, 7: true} { // order-free: independent cases
		f := fixtureAt(version)
		connect := connectOp(1, "a")
		connect.Login.Will = &Message{Subject: []byte("t"), Payload: []byte("gone"), Retain: true}
		f.do(connect, Op{Kind: Disconnect, Conn: 1})

		will := slices.IndexFunc(f.effects.Effects, func(e effect.Effect) bool { return e.Kind == effect.MQTTWill })
		if will < 0 {
			t.Fatalf("version %v: the will is not published", version)
		}
		expect(t, fmt.Sprint("the mark at version ", version), f.effects.Effects[will].Changed, marked)
	}
}

func TestUnreadableDeliveryIsKeptFromVersion7(t *testing.T) {
	for version, kept := range map[rules.Version]int{6: 0, 7: 1} { // order-free: independent cases
		f := fixtureAt(version)
		subscribe := subscribeOp(1, "t")
		subscribe.Reader = Reader{User: 1, Permissions: 1}
		f.do(connectOp(1, "a"), subscribe)
		f.send(1, "t", 1, 0)

		f.do(Op{Kind: Withhold, Conn: 1, PacketID: 1, Reader: Reader{User: 2, Permissions: 2}, Message: Message{Subject: []byte("t")}})
		f.do(connectOp(2, "a"))
		expect(t, fmt.Sprint("deliveries to the next connection at version ", version), len(f.offered(2)), kept)
	}
}

func TestMessageForALeafQueueIsStoredOrRefusedFromVersion18(t *testing.T) {
	for version, want := range map[rules.Version]Outcome{17: Unqueued, 18: Refused} { // order-free: independent cases
		f := fixtureAt(version)
		f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "reading", Want: WantedByStream}))
		f.bound = func(b *Batch) { b.Full = true }

		reading := publishOp(deviceConn, "reading", 1, 1)
		expect(t, fmt.Sprint("a publish at version ", version), f.do(reading), want)
		expect(t, fmt.Sprint("an import at version ", version), f.do(Op{Kind: Import, Message: reading.Message, EntersLeafQueues: true}), want)
		// Nobody repeats the import.
		expect(t, fmt.Sprint("the drops at version ", version), f.Leafs()[0].Dropped, codec.Bit(want == Refused))

		f.do(awayOp(hubConn))
		expect(t, fmt.Sprint("a publish that no queue wants at version ", version), f.do(publishOp(deviceConn, "local", 1, 1)), Done)
	}
}

func TestSuccessorOfAQueuedValueCrossesAsAMessageFromVersion18(t *testing.T) {
	for _, successor := range []string{"online", ""} {
		for version, want := range map[rules.Version]EnvelopeFlags{17: ResentRetained, 18: 0} { // order-free: independent cases
			f := fixtureAt(version)
			will := retainOp("status", "offline")
			will.Message.QoS = 1
			f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "status", Want: WantedByStream}), awayOp(hubConn))
			f.do(will, retainOp("status", successor), openOp(hubConn), openOp(shopConn), awayOp(hubConn), openOp(hubConn))

			s := f.Gateway(1).Session(hubConn)
			offered := s.Offered(0)
			if len(offered) != 2 || offered[1].Seq != f.last {
				t.Fatalf("at version %v, the hub is offered %v, want the will and its successor", version, offered)
			}
			expect(t, fmt.Sprint("the passage at version ", version), f.EnvelopeOf(s, &offered[1], []byte("status")).Flags, want)
		}
	}
}

func TestQueuedRemovalsAreRememberedFromVersion18(t *testing.T) {
	const excess = 3
	for version, want := range map[rules.Version]int{17: retained.RemovalsMax, 18: retained.RemovalsMax + excess} { // order-free: independent cases
		f := fixtureAt(version)
		f.do(connectOp(deviceConn, "device"), openOp(shopConn), selectOp(shopConn))
		var removals []Op
		for i := range retained.RemovalsMax + excess {
			removals = append(removals, retainOp(fmt.Sprint("t.", i), ""))
		}
		f.do(removals...)
		expect(t, fmt.Sprint("the queued removals at version ", version), f.removals(), want)

		f.drainLeaf(shopConn)
		f.do(retainOp("t", "1"))
		expect(t, fmt.Sprint("the removals that have crossed at version ", version), f.removals(), retained.RemovalsMax)
		expect(t, "the oldest is forgotten", f.retained.Latest([]byte("t.0")) == nil, true)
	}
}

func TestFullQueueOfAStreamRefusesFromVersion18(t *testing.T) {
	for _, test := range []struct {
		version rules.Version
		stream  string
		want    Outcome
	}{{17, "S", Done}, {18, "S", NotParked}, {18, "S" + ImporterSeparator + "B", Done}} {
		f := fixtureAt(test.version)
		f.queues.LengthMax = 2
		park := Op{Kind: Park, Conn: shopConn, Message: publishOp(0, "t", 1, 1).Message, Leaf: &LeafArgs{Stream: test.stream}}
		expect(t, fmt.Sprint("the third message of ", test), f.do(openOp(shopConn), park, park, park), test.want)
	}
}

func TestRefusedParkKeepsItsConnectionFromVersion18(t *testing.T) {
	park := func(number, after uint64) Op {
		op := Op{Kind: Park, Conn: shopConn, Message: publishOp(0, "t", 1, 1).Message, Leaf: &LeafArgs{Stream: "S"}}
		offer := marks.Offer{At: marks.Position{Run: 1, Number: number}, After: marks.Position{Run: 1, Number: after}}
		op.Message.Header = offer.AppendHeader(nil, []byte("NATS/1.0\r\nNmqtt-Pub:1\r\n\r\n"))
		return op
	}
	for version, want := range map[rules.Version][]Outcome{ // order-free: independent cases
		17: {Refused, Fenced, Fenced, Fenced},
		18: {NotParked, NotParked, Done, Done},
	} {
		f := fixtureAt(version)
		f.do(openOp(shopConn), park(4, 0))
		f.bound = func(b *Batch) { b.Full = true }
		withoutStorage := f.do(park(7, 4))
		f.bound = nil
		f.reload(t)
		got := []Outcome{withoutStorage, f.do(park(9, 7)), f.do(park(7, 0)), f.do(park(9, 7))}
		expect(t, fmt.Sprint("the outcomes at version ", version), got, want)
	}
}

func TestSuccessorInFlightKeepsItsPositionFromVersion18(t *testing.T) {
	for version, want := range map[rules.Version]int{17: 1, 18: 2} { // order-free: independent cases
		f := fixtureAt(version)
		will := retainOp("status", "offline")
		will.Message.QoS = 1
		f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "*", Want: WantedByStream}))
		f.do(will, retainOp("status", "online"), retainOp("other", "value"))
		sent := slices.Clone(f.Gateway(1).Session(hubConn).Offered(0))

		f.do(awayOp(hubConn), openOp(hubConn))
		again := f.Gateway(1).Session(hubConn).Offered(0)
		isNew := func(d Delivery) bool { return d.Number > sent[len(sent)-1].Number }
		expect(t, fmt.Sprint("the deliveries at version ", version), len(again), len(sent))
		expect(t, fmt.Sprint("the first with a new position at version ", version), slices.IndexFunc(again, isNew), want)
	}
}

func TestRepeatedCrossSaysWhatImportersMayLackFromVersion18(t *testing.T) {
	cross := func(number uint64, flags EnvelopeFlags) Op {
		op := Op{Kind: PublishFromLink, Conn: shopConn, Message: retainOp("t", fmt.Sprint(number)).Message}
		op.Envelope = LinkEnvelope{Offer: marks.Offer{At: marks.Position{Run: 1, Number: number}}, Flags: flags, Version: Version{Stamp: int64(number)}}
		return op
	}
	wants := map[rules.Version][]uint64{17: {0, 0, 0}, 18: {noToken, uint64(RepeatedUnretained), uint64(RepeatedRetained)}}
	for version, want := range wants { // order-free: independent cases
		f := fixtureAt(version)
		ops := []Op{cross(1, ResentRetained), cross(2, 0), cross(3, 0)}
		f.do(openOp(shopConn))
		f.do(ops...)
		f.do(ops...)
		var tokens []uint64
		for _, n := range f.Gateway(1).Notices {
			tokens = append(tokens, n.Token)
		}
		expect(t, fmt.Sprint("the tokens at version ", version), tokens, want)
	}
}

func TestEvictionsSpareTheQueueOfAnOwnStreamFromVersion18(t *testing.T) {
	for _, test := range []struct {
		version rules.Version
		stream  string
		evicted bool
	}{{17, "S", true}, {18, "S", false}, {18, "S" + ImporterSeparator + "B", true}} {
		f := fixtureAt(test.version)
		park := Op{Kind: Park, Conn: shopConn, Message: publishOp(0, "t", 1, 1).Message, Leaf: &LeafArgs{Stream: test.stream}}
		f.do(openOp(shopConn), park, park)
		for i, plan := range []Eviction{f.PlanLeafEviction(1, 0, false), f.PlanLeafEviction(1, 0, true), f.PlanEviction(1, 0), f.PlanShortening(1, 0)} {
			expect(t, fmt.Sprint("whether plan ", i, " evicts in ", test), plan.Control != nil, test.evicted)
		}
		expect(t, fmt.Sprint("whether bytes are unevictable in ", test), f.UnevictableBytes() > 0, !test.evicted)
	}
}

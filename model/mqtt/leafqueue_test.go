package mqtt

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"weir/model/marks"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
	"weir/spec/ident"
)

const (
	deviceConn ident.Conn = iota + 1
	hubConn
	shopConn
	depotConn
)

func openOp(conn ident.Conn) Op {
	login := &LeafLogin{Name: fmt.Sprint("far", conn), SystemHash: uint64(conn), MessageOrigin: FromLeafNode, WantsEverything: true}
	if conn == hubConn {
		login.IsHub, login.MessageOrigin, login.RemoteID = true, FromHub, 1
	}
	return Op{Kind: OpenLeaf, Conn: conn, Leaf: &LeafArgs{Login: login}}
}

func selectOp(conn ident.Conn, interests ...LinkFilter) Op {
	return Op{Kind: SetLeafFilters, Conn: conn, Leaf: &LeafArgs{Filters: interests, IsCompleteList: true}}
}

func awayOp(conn ident.Conn) Op {
	return Op{Kind: Disconnect, Conn: conn, SessionExpiry: NeverExpires}
}

func retainOp(to, value string) Op {
	return Op{Kind: Publish, Conn: deviceConn, Message: Message{Subject: []byte(to), Payload: []byte(value), Retain: true}}
}

// drainLeaf acknowledges all that a linked queue has, and returns the subjects in the order of delivery.
func (f *fixture) drainLeaf(conn ident.Conn) (subjects []string) {
	for s := f.Gateway(1).Session(conn); len(s.Offered(0)) > 0; {
		offered := s.Offered(0)
		for _, d := range offered {
			subjects = append(subjects, f.subjects[d.Seq])
		}
		f.do(Op{Kind: AckLeaf, Conn: conn, Leaf: &LeafArgs{AckedThrough: offered[len(offered)-1].Number, WindowBytes: 2 * LeafWindowBytesMax}})
	}
	return subjects
}

// The queue drops the latest value of "status" during an outage, and keeps the outdated one, which is in flight.
func TestDroppedSuccessorPrecedesTheBacklog(t *testing.T) {
	f := fixtureAt(rules.Latest)
	f.queues.LengthMax = 2
	durable := func(to string) Op {
		op := retainOp(to, "value")
		op.Message.QoS = 1
		return op
	}
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "*", Want: WantedByStream}))
	f.do(durable("status"), publishOp(deviceConn, "large", 1, LeafWindowBytesMin), awayOp(hubConn))
	f.do(durable("status"), durable("a"), durable("b"))

	// The window is full, so a further message overflows the queue again before the successor is sent.
	f.do(openOp(hubConn), durable("c"))
	f.reload(t)
	got := f.drainLeaf(hubConn)
	if want := []string{"status", "large", "status", "b", "c"}; len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
		t.Errorf("the hub gets %v, want %v first", got, want)
	}
}

func TestWhichLeafQueuesTakeAMessage(t *testing.T) {
	interests := []LinkFilter{{Pattern: "live", Want: WantedWhileLinked}, {Pattern: "session", Want: WantedBySession}, {Pattern: "stream", Want: WantedByStream}}
	all := []string{"other", "live", "session", "stream"}
	for _, test := range []struct {
		name     string
		from, to ident.Conn
		away     bool
		want     []string
	}{
		{name: "to a linked hub", from: deviceConn, to: hubConn, want: all},
		{name: "to a hub that is away", from: deviceConn, to: hubConn, away: true, want: all[2:]},
		{name: "from a leaf node to the hub", from: shopConn, to: hubConn, away: true, want: all[2:]},
		{name: "from the hub to a linked leaf node", from: hubConn, to: shopConn, want: all},
		{name: "to a linked sibling", from: depotConn, to: shopConn, want: all[1:3]},
		{name: "to a sibling that is away", from: depotConn, to: shopConn, away: true, want: all[2:3]},
		{name: "back", from: shopConn, to: shopConn},
	} {
		f := newFixture()
		f.do(connectOp(deviceConn, "device"), openOp(hubConn), openOp(shopConn), openOp(depotConn), selectOp(test.to, interests...))
		if test.away {
			f.do(awayOp(test.to))
		}
		for _, to := range all {
			op := publishOp(test.from, to, 1, 1)
			if test.from != deviceConn {
				op.Kind = PublishFromLink
			}
			f.do(op)
		}
		if test.away {
			f.do(openOp(test.to))
		}
		if got := f.drainLeaf(test.to); !slices.Equal(got, test.want) {
			t.Errorf("%s: %q cross, want %q", test.name, got, test.want)
		}
	}
}

func TestANewLeafNodeKeepsOnlyWhatItSelectsFromItsSiblings(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(depotConn), selectOp(depotConn), openOp(shopConn))
	f.do(publishOp(deviceConn, "in.flight", 1, LeafWindowBytesMin))
	for _, to := range []string{"other", "selected", "retained", "other"} {
		op := publishOp(depotConn, to, 1, LeafWindowBytesMin)
		op.Kind, op.Message.Retain = PublishFromLink, to == "retained"
		f.do(op)
	}
	f.do(publishOp(deviceConn, "other", 1, 1), selectOp(shopConn, LinkFilter{Pattern: "selected", Want: WantedWhileLinked}))

	if got, want := f.drainLeaf(shopConn), []string{"in.flight", "selected", "retained", "other"}; !slices.Equal(got, want) {
		t.Errorf("%q cross, want %q", got, want)
	}
}

func TestFullLeafQueueDropsItsOldestAndRefusesNobody(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "a", Want: WantedByStream}), awayOp(hubConn))
	const batch, excess = 1 << 10, 2
	ops := slices.Repeat([]Op{publishOp(deviceConn, "a", 1, 1)}, batch)
	for range LeafQueueMax/batch + excess {
		if outcome := f.do(ops...); outcome != Done {
			t.Fatalf("a publish has the outcome %v", outcome)
		}
	}

	info := f.Leafs()[0]
	if first := f.byClientID[info.ClientID].queue.Front().Seq; info.Queued != LeafQueueMax || info.Dropped != excess*batch || first != excess*batch+1 {
		t.Errorf("%d messages wait from sequence %d on, and %d were dropped", info.Queued, first, info.Dropped)
	}
}

func TestOnlyOtherPublishersAndTopicsOvertakeABacklog(t *testing.T) {
	const alarmConn = depotConn
	f := newFixture()
	f.do(connectOp(deviceConn, "meter"), connectOp(alarmConn, "smoke"), openOp(hubConn))
	f.do(slices.Repeat([]Op{publishOp(deviceConn, "reading", 1, LeafWindowBytesMin)}, 3)...)
	f.do(publishOp(deviceConn, "status", 1, 1), publishOp(alarmConn, "alarm", 1, 1), publishOp(alarmConn, "reading", 1, 1), publishOp(alarmConn, "calm", 1, 1))

	want := []string{"reading", "alarm", "reading", "reading", "status", "reading", "calm"}
	if got := f.drainLeaf(hubConn); !slices.Equal(got, want) {
		t.Errorf("%q cross, want %q", got, want)
	}
}

func TestQuietPublishersPassTheBacklogOfAnOutage(t *testing.T) {
	const alarmConn = depotConn
	f := newFixture()
	f.do(connectOp(deviceConn, "meter"), connectOp(alarmConn, "smoke"), openOp(hubConn))
	f.do(selectOp(hubConn, LinkFilter{Pattern: ">", Want: WantedByStream}), awayOp(hubConn))
	readings := slices.Repeat([]string{"reading"}, 4*lowVolumeRatio)
	f.do(slices.Repeat([]Op{publishOp(deviceConn, "reading", 1, 1)}, len(readings))...)
	f.do(publishOp(alarmConn, "alarm", 1, 1), publishOp(alarmConn, "reading", 1, 1), publishOp(alarmConn, "calm", 1, 1), openOp(hubConn))

	if got, want := f.drainLeaf(hubConn), slices.Concat([]string{"alarm"}, readings, []string{"reading", "calm"}); !slices.Equal(got, want) {
		t.Errorf("%q cross, want %q", got, want)
	}
}

func TestAPublisherWithTooManyMessagesIsNotQuiet(t *testing.T) {
	const alarmConn = depotConn
	for alarms, want := range map[int]string{lowVolumeMessagesMax: "alarm", lowVolumeMessagesMax + 1: "reading"} { // order-free: independent cases
		f := newFixture()
		f.do(connectOp(deviceConn, "meter"), connectOp(alarmConn, "smoke"), openOp(hubConn))
		f.do(selectOp(hubConn, LinkFilter{Pattern: ">", Want: WantedByStream}), awayOp(hubConn))
		f.do(slices.Repeat([]Op{publishOp(deviceConn, "reading", 1, 1)}, 2*lowVolumeRatio*lowVolumeMessagesMax)...)
		f.do(append(slices.Repeat([]Op{publishOp(alarmConn, "alarm", 1, 1)}, alarms), openOp(hubConn))...)
		if first := f.drainLeaf(hubConn)[0]; first != want {
			t.Errorf("with %d alarms, %q crosses first, want %q", alarms, first, want)
		}
	}
}

func TestOnlyWhatLeafConnectionsBringAgainIsExpendable(t *testing.T) {
	crossed := retainOp("t", "1")
	crossed.Kind, crossed.Conn = PublishFromLink, hubConn
	relayed := publishOp(shopConn, "t", 1, 1)
	relayed.Kind = PublishFromLink
	gone := Op{Kind: Disconnect, Conn: deviceConn}
	for name, test := range map[string]struct {
		ops  []Op
		want bool
	}{
		"a value of the hub": {ops: []Op{crossed}, want: true},
		"a session":          {ops: []Op{connectOp(deviceConn, "device")}},
		"a value of its own": {ops: []Op{awayOp(hubConn), connectOp(deviceConn, "device"), retainOp("t", "1"), gone}},
		"a backlog":          {ops: []Op{openOp(shopConn), relayed}},
	} {
		f := newFixture()
		f.do(append([]Op{openOp(hubConn)}, test.ops...)...)
		if got := f.IsReplaceableByRestore(); got != test.want {
			t.Errorf("with %s, Expendable() = %v", name, got)
		}
	}
}

// A leaf node without sessions keeps no copy of the value, so a backup must not leave it out, and a restore must not replace it.
func TestAValuePostedAtALeafNodeIsTheOnlyCopy(t *testing.T) {
	f := newFixture()
	f.do(openOp(shopConn), selectOp(shopConn))
	if !f.IsReplaceableByRestore() || !f.ServesOnlyLinks() {
		t.Fatal("a table with only an empty leaf queue has something of its own")
	}

	f.do(Op{Kind: Post, Message: retainOp("t", "1").Message, AtLeafNode: true}, awayOp(shopConn))
	if f.IsReplaceableByRestore() || f.ServesOnlyLinks() {
		t.Errorf("Expendable() = %v, and ServesOnlyLinks() = %v", f.IsReplaceableByRestore(), f.ServesOnlyLinks())
	}
}

func TestRetainedTopicsCostOneMessageWhileAway(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(shopConn), selectOp(shopConn), retainOp("same", "1"), retainOp("removed", "1"))
	f.drainLeaf(shopConn)
	f.do(awayOp(shopConn))
	for i := range 100 {
		f.do(retainOp("changed", fmt.Sprint(i)))
	}
	f.do(retainOp("removed", ""))
	if len(f.sizes) != 3 {
		t.Errorf("the stream holds %d messages for three topics", len(f.sizes))
	}

	f.do(openOp(shopConn))
	if got, want := f.drainLeaf(shopConn), []string{"changed", "removed"}; !slices.Equal(got, want) {
		t.Errorf("%q cross, want %q", got, want)
	}
	f.do(Op{Kind: SetLeafFilters, Conn: shopConn, Leaf: &LeafArgs{IsCompleteList: true, ReceivedPositions: &marks.List{}}})
	if got, want := f.drainLeaf(shopConn), []string{"same", "changed", "removed"}; !slices.Equal(got, want) {
		t.Errorf("%q cross to a far end that has lost values, want %q", got, want)
	}
}

// The shop may have a value from between the two versions, which it must not keep.
func TestNewerVersionOfTheSameValueIsPassedOn(t *testing.T) {
	for _, payload := range []string{"on", ""} {
		f := newFixture()
		f.do(connectOp(deviceConn, "device"), openOp(hubConn), openOp(shopConn), selectOp(shopConn), subscribeOp(deviceConn, "t"))
		value := retainOp("t", payload)
		value.Kind, value.Conn, value.Envelope.Version.Stamp = PublishFromLink, hubConn, 1
		f.do(value)
		f.drainLeaf(shopConn)

		value.Envelope.Version.Stamp, value.Envelope.Flags = 3, ResentRetained
		f.do(value)
		s := f.Gateway(1).Session(shopConn)
		if offered := s.Offered(0); len(offered) != 1 || f.EnvelopeOf(s, &offered[0], []byte("t")).Version.Stamp != 3 {
			t.Errorf("for %q, the shop is offered %v", payload, offered)
		}
		if got := f.byClientID["device"].messageCount(); got != 1 {
			t.Errorf("a subscriber gets %q %d times", payload, got)
		}
	}
}

func TestAHubPreparesNoQueueBeforeThePrimaryTakesIt(t *testing.T) {
	f := newFixture()
	prepare := openOp(shopConn)
	prepare.Kind = PrepareLeaf
	if outcome := f.do(prepare); outcome != Refused || f.HasLeafQueues() {
		t.Errorf("without a queue, the outcome is %v", outcome)
	}
	if f.do(openOp(shopConn)); f.do(prepare) != Done {
		t.Error("the queue is not found")
	}
}

func marksAt(positions ...marks.Position) *marks.List {
	var l marks.List
	for _, p := range positions {
		l.Advance(p)
	}
	return &l
}

// crossValue links a hub, which acknowledges a retained value of the topic t. It returns the position of that value.
func (f *fixture) crossValue() marks.Position {
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn), retainOp("t", "1"))
	s := f.Gateway(1).Session(hubConn)
	at := f.EnvelopeOf(s, &s.Offered(0)[0], []byte("t")).At
	f.drainLeaf(hubConn)
	return at
}

func TestValuesCrossAgainOnlyToAFarEndThatHasLostThem(t *testing.T) {
	value := newFixture().crossValue()
	otherRun := marks.Position{Run: value.Run + 1, Number: value.Number + 50}
	for name, test := range map[string]struct {
		received *marks.List
		want     []string
	}{
		"it has the value":          {received: marksAt(value)},
		"it has a later run too":    {received: marksAt(value, otherRun)},
		"it has reported its marks": {},
		"it was replaced":           {received: marksAt(), want: []string{"t"}},
		// This system was restored, and has numbered its messages anew. The backup of the hub has only the earlier, higher numbers.
		"both ends have been restored": {received: marksAt(otherRun), want: []string{"t"}},
	} {
		f := newFixture()
		f.crossValue()
		report := selectOp(hubConn)
		report.Leaf.ReceivedPositions = test.received
		f.do(awayOp(hubConn), openOp(hubConn), report)
		if got := f.drainLeaf(hubConn); !slices.Equal(got, test.want) {
			t.Errorf("%s: %q cross, want %q", name, got, test.want)
		}
	}
}

// A restored hub takes a message, but the connection ends before the hub's marks arrive. Its next marks no longer show the loss.
func TestValuesCrossAgainAfterAConnectionWithoutMarks(t *testing.T) {
	f := newFixture()
	value := f.crossValue()
	f.do(awayOp(hubConn), openOp(hubConn), publishOp(deviceConn, "reading", 1, 1), awayOp(hubConn))
	f.reload(t)

	report := selectOp(hubConn)
	report.Leaf.ReceivedPositions = marksAt(marks.Position{Run: value.Run, Number: value.Number + 1})
	f.do(openOp(hubConn), report)
	if got, want := f.drainLeaf(hubConn), []string{"t"}; !slices.Equal(got, want) {
		t.Errorf("%q cross, want %q", got, want)
	}
}

func TestOperatorsRemovalCrosses(t *testing.T) {
	f := newFixture()
	value := retainOp("t", "1")
	value.Kind, value.Conn, value.Envelope.Version.Stamp = PublishFromLink, hubConn, 100
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), openOp(shopConn), value, subscribeOp(deviceConn, "t"))
	f.drainLeaf(shopConn)
	f.do(awayOp(shopConn))

	if removed, _, _ := f.Control(RemoveRetained(Filter{Pattern: ">"})); removed != 1 {
		t.Fatalf("%d values were removed", removed)
	}
	f.do(openOp(shopConn))
	for _, conn := range []ident.Conn{hubConn, shopConn} {
		s := f.Gateway(1).Session(conn)
		offered := s.Offered(0)
		if len(offered) != 1 || f.sizes[offered[0].Seq] != 0 {
			t.Fatalf("%s is offered %v, want the removal", s.id, offered)
		}
		if c := f.EnvelopeOf(s, &offered[0], []byte("t")); c.Flags != ResentRetained || c.Version.Stamp <= value.Envelope.Version.Stamp {
			t.Errorf("the removal crosses to %s as %+v", s.id, c)
		}
	}

	value.Envelope.Flags = ResentRetained
	f.do(value)
	if values, got := f.Stats().Retained, f.byClientID["device"].messageCount(); values != 0 || got != 1 {
		t.Errorf("after the hub has sent the value again, %d are retained and the subscriber has %d messages", values, got)
	}
}

func TestOnlyAClientsRemovalFollowsAQueuedValueIntoStreams(t *testing.T) {
	for _, by := range []string{"a device", "a device of another account", "an operator"} {
		f := newFixture()
		value := retainOp("t", "1")
		value.Message.QoS = 1
		f.do(connectOp(deviceConn, "device"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "t", Want: WantedByStream}), awayOp(hubConn), value)
		switch removal := retainOp("t", ""); by {
		case "a device":
			f.do(removal)
		case "a device of another account":
			f.do(Op{Kind: Import, Message: removal.Message, EntersLeafQueues: true})
		default:
			f.Control(RemoveRetained(Filter{Pattern: ">"}))
		}
		f.do(openOp(hubConn))

		s := f.Gateway(1).Session(hubConn)
		offered := s.Offered(0)
		if len(offered) != 2 || f.EnvelopeOf(s, &offered[1], []byte("t")).Flags.Has(ResentRetained) != (by == "an operator") {
			t.Errorf("after a removal by %s, the hub is offered %+v", by, offered)
		}
	}
}

func TestRefusedValueIsNotAnsweredWithTheWinner(t *testing.T) {
	f := newFixture()
	f.now = 100
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), retainOp("t", "winner"), subscribeOp(deviceConn, "t"))
	loser := retainOp("t", "loser")
	loser.Kind, loser.Conn, loser.Envelope.Version.Stamp = PublishFromLink, hubConn, 1
	device := f.byClientID["device"]
	before := device.messageCount()

	f.bound = func(b *Batch) { b.Full = true }
	if outcome := f.do(loser); outcome != Refused || device.messageCount() != before {
		t.Errorf("at full storage, the outcome is %v and the subscriber gets %d messages", outcome, device.messageCount()-before)
	}
	f.bound = nil
	if outcome := f.do(loser); outcome != Outdated || device.messageCount() != before+2 {
		t.Errorf("the outcome is %v, and the subscriber gets %d messages, want the loser and the winner", outcome, device.messageCount()-before)
	}
}

func TestOldestRemovalsAreForgotten(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(shopConn), selectOp(shopConn), awayOp(shopConn))
	for i := range retained.RemovalsMax + 1 {
		f.do(retainOp(fmt.Sprint("t.", i), ""))
	}
	if len(f.sizes) != retained.RemovalsMax || f.retained.Latest([]byte("t.0")) != nil {
		t.Errorf("the stream holds %d removals, and the first is %v", len(f.sizes), f.retained.Latest([]byte("t.0")))
	}

	f.Control(EndSession(f.Leafs()[0].ClientID))
	if len(f.sizes) != 0 {
		t.Errorf("the stream holds %d removals without a leaf queue", len(f.sizes))
	}
}

func TestLaterValueWinsWhateverTheClocks(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(hubConn))
	cross := func(stamp int64) {
		op := retainOp("t", "far")
		op.Kind, op.Conn, op.Envelope.Version.Stamp = PublishFromLink, hubConn, stamp
		f.do(op)
	}

	cross(retained.StampMax - 1)
	f.do(retainOp("t", "near"))
	near := f.last
	cross(retained.StampMax - 1)
	if r := f.retained.Latest([]byte("t")); r.Seq != near || r.Version.Stamp != retained.StampMax {
		t.Errorf("the topic has message %d with the stamp %d, want message %d", r.Seq, r.Version.Stamp, near)
	}
}

func drawLeafOp(t *rapid.T) Op {
	conn := ident.Conn(rapid.IntRange(int(hubConn)+1, int(depotConn)+1).Draw(t, "leaf"))
	switch rapid.IntRange(0, 11).Draw(t, "kind") {
	case 0, 1:
		op := openOp(ident.Conn(rapid.IntRange(int(hubConn), int(depotConn)).Draw(t, "far")))
		op.Kind, op.Conn = rapid.SampledFrom([]OpKind{OpenLeaf, OpenLeaf, OpenLeaf, PrepareLeaf, IdleLeaf, ProbeLeaf}).Draw(t, "open"), conn
		op.Leaf.Login.Isolated = rapid.IntRange(0, 5).Draw(t, "isolated") == 0
		if op.Leaf.Login.IsHub && rapid.Bool().Draw(t, "rebuilt") {
			op.Leaf.Login.SystemHash = rebuiltSystem
		}
		if rapid.Bool().Draw(t, "known") {
			op.Leaf.Login.Identity = LeafIdentity{
				Account: 1, User: rapid.Uint64Range(0, 2).Draw(t, "user"), Directory: rapid.Uint64Range(0, 2).Draw(t, "directory"),
				HasConfiguredName: rapid.Bool().Draw(t, "named"), Restored: rapid.Bool().Draw(t, "restored"),
			}
		}
		return op
	case 2:
		return awayOp(conn)
	case 3:
		pattern := rapid.SampledFrom([]string{">", "a.>", "*.b"}).Draw(t, "pattern")
		op := selectOp(conn, LinkFilter{Pattern: pattern, Want: Want(rapid.IntRange(0, int(allWants)).Draw(t, "want"))})
		op.Leaf.SlowStreams = rapid.SampledFrom([]string{"", "S"}).Draw(t, "slow")
		op.Leaf.IsCompleteList = rapid.Bool().Draw(t, "whole")
		op.Leaf.ReceivedPositions = rapid.SampledFrom([]*marks.List{nil, {}, marksAt(marks.Position{Run: 1, Number: 2})}).Draw(t, "received")
		return op
	case 4:
		return Op{Kind: AckLeaf, Conn: conn, Leaf: &LeafArgs{AckedThrough: rapid.Uint64Range(0, 9).Draw(t, "through"), ForbiddenCount: rapid.Uint64Range(0, 1).Draw(t, "forbidden")}}
	case 5:
		return Op{Kind: Park, Conn: conn, Message: drawMessage(t), Leaf: &LeafArgs{Stream: "S"}}
	case 6, 7:
		c := LinkEnvelope{Flags: EnvelopeFlags(rapid.IntRange(0, allEnvelopeFlags).Draw(t, "passage")), Version: Version{Stamp: rapid.Int64Range(0, 3).Draw(t, "stamp")}}
		c.At = marks.Position{Run: rapid.Uint64Range(1, 2).Draw(t, "run"), Number: rapid.Uint64Range(0, 30).Draw(t, "number")}
		return Op{Kind: rapid.SampledFrom([]OpKind{PublishFromLink, PublishFromLink, PublishFromLink, SkipFromLink}).Draw(t, "cross"), Conn: conn, Message: drawMessage(t), Envelope: c}
	case 8:
		op := publishOp(deviceConn, "a.b", 1, LeafWindowBytesMin/2)
		op.Message.Retain = rapid.Bool().Draw(t, "retain")
		if rapid.IntRange(0, 3).Draw(t, "imported") == 0 {
			op = Op{Kind: Import, Message: op.Message, EntersLeafQueues: true}
		}
		return op
	}
	return drawOp(t)
}

// TestReplicasAgreeOnLeafQueues is TestReplicasAgree for the operations on leaf queues. Only the first table has an InterestIndex.
func TestReplicasAgreeOnLeafQueues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		plain, shaken := newFixture(), newFixture()
		both := []*fixture{plain, shaken}
		run := rapid.Uint64Range(1, 3).Draw(t, "run")
		for _, f := range both {
			f.queues.LengthMax, f.queues.RunLength = 6, run
			f.do(connectOp(deviceConn, "w"))
		}
		plain.Interest()

		for range 60 {
			ops := rapid.SliceOfN(rapid.Custom(drawLeafOp), 1, 4).Draw(t, "ops")
			full, elapsed := rapid.IntRange(0, 9).Draw(t, "full") == 0, rapid.SampledFrom([]time.Duration{0, 0, time.Second}).Draw(t, "elapsed")
			var control []byte
			switch leafs := plain.Leafs(); rapid.IntRange(0, 15).Draw(t, "control") {
			case 0:
				control = plain.PlanLeafEviction(1, 0, rapid.Bool().Draw(t, "memory")).Control
			case 1:
				if len(leafs) > 0 {
					control = EndSession(leafs[0].ClientID)
				}
			case 2:
				control = RemoveRetained(Filter{Pattern: "a.>"})
			case 3:
				elapsed = MissingStreamTimeout
			}

			for _, f := range both {
				f.now += int64(elapsed)
				f.Tick()
				if control != nil {
					f.Control(control)
				}
				f.bound = func(b *Batch) { b.Full = full }
				f.do(ops...)
			}
			if diff := cmp.Diff(plain.effects.Effects, shaken.effects.Effects); diff != "" {
				t.Fatalf("the effects differ: %s", diff)
			}
			if rapid.Bool().Draw(t, "reload") {
				shaken.reload(t)
			}
			checkEqual(t, plain, shaken)
		}

		kept, rebuilt := plain.Interest().byPattern, shaken.Interest().byPattern
		if diff := cmp.Diff(rebuilt, kept, cmp.AllowUnexported(subscriberCount{})); diff != "" {
			t.Fatalf("the interest has not followed the subscriptions: %s", diff)
		}
		checkArchive(t, shaken)
		checkLeavesNothing(t, shaken)
	})
}

func TestFilterOfAParkedQueueLeavesNoTrace(t *testing.T) {
	f := newFixture()
	f.do(connectOp(deviceConn, "device"), openOp(shopConn), openSite(depotConn, &LeafLogin{ParkedStream: "S"}))
	f.do(selectOp(depotConn, LinkFilter{Pattern: "t", Want: WantedBySession}), publishOp(deviceConn, "t", 1, 1))
	expect(t, "the scratch space, which no checkpoint has", f.leafQueues.parked[0].matchedWant, Want(unwanted))
}

package mqtt

import (
	"slices"
	"testing"
	"time"

	"weir/model/marks"
	"weir/model/mqtt/internal/window"
	"weir/spec/gate"
)

func TestOnlyTheMessagesOfASlowStreamAndThoseBehindThemWait(t *testing.T) {
	const tillConn = depotConn
	wanted := func(readings Want, slowStreams string) Op {
		op := selectOp(hubConn, LinkFilter{Pattern: "reading", Want: readings}, LinkFilter{Pattern: "*", Want: WantedBySession})
		op.Leaf.SlowStreams = slowStreams
		return op
	}
	slow := wanted(WantedByStream|WantedBySlowStream, "R")
	sales := slices.Repeat([]Op{publishOp(tillConn, "sale", 1, LeafWindowBytesMin)}, 3) // more than the window
	f := newFixture()
	expectCrossing := func(when string, want ...string) {
		t.Helper()
		f.reload(t)
		f.Audit()
		if got := f.drainLeaf(hubConn); !slices.Equal(got, want) {
			t.Errorf("%s, %q cross, want %q", when, got, want)
		}
	}

	f.do(connectOp(deviceConn, "meter"), connectOp(tillConn, "till"), openOp(hubConn), slow)
	f.do(publishOp(deviceConn, "reading", 1, 1), publishOp(deviceConn, "status", 1, 1))
	f.do(sales...)
	if offered := len(f.Gateway(1).Session(hubConn).Offered(0)); offered != 1 {
		t.Errorf("%d sales are under way in a window for one", offered)
	}
	expectCrossing("while the stream is slow", "sale", "sale", "sale")
	expect(t, "the streams that operators are told of", f.Leafs()[0].Leaf.SlowStreams, "R")

	// After an outage, no reading is sent before the hub has said whether the stream is still slow.
	f.do(awayOp(hubConn))
	f.do(slices.Repeat([]Op{publishOp(deviceConn, "reading", 1, LeafWindowBytesMin)}, 2)...)
	f.do(sales...)
	f.do(openOp(hubConn), slow)
	expectCrossing("after an outage", "sale", "sale", "sale")

	f.do(wanted(WantedByStream, ""))
	expectCrossing("when the stream has caught up", "reading", "status", "reading", "reading")
	expect(t, "the streams that operators are told of", f.Leafs()[0].Leaf.SlowStreams, "")
}

func TestWhatOvertakesASlowStreamIsBounded(t *testing.T) {
	const tillConn, sales = depotConn, overtakingBytesMax / LeafWindowBytesMax
	f := newFixture()
	f.do(connectOp(deviceConn, "meter"), connectOp(tillConn, "till"), openOp(hubConn))
	f.do(selectOp(hubConn, LinkFilter{Pattern: "reading", Want: WantedByStream | WantedBySlowStream}), publishOp(deviceConn, "reading", 1, 1))
	f.do(slices.Repeat([]Op{publishOp(tillConn, "sale", 1, LeafWindowBytesMax)}, sales+1)...)

	info := f.Leafs()[0]
	expect(t, "the messages in flight, and those that wait", []int{info.InFlight, info.Queued}, []int{sales, 2})
}

func TestNoMessageStaysBehindASlowStreamWithoutAReason(t *testing.T) {
	gate.Only(t, "sends more messages than a window can hold")

	const tillConn = depotConn
	streams := func(ofSales Want) Op {
		return selectOp(hubConn, LinkFilter{Pattern: "reading", Want: WantedByStream | WantedBySlowStream}, LinkFilter{Pattern: "sale", Want: ofSales})
	}
	slow, reading := streams(WantedByStream), publishOp(deviceConn, "reading", 1, LeafWindowBytesMin)
	sales := func(count, bytes int) []Op { return slices.Repeat([]Op{publishOp(tillConn, "sale", 1, bytes)}, count) }
	afterOutage := func(f *fixture, sales []Op) {
		f.do(awayOp(hubConn), reading, reading)
		for batch := range slices.Chunk(sales, 1<<10) {
			f.do(batch...)
		}
		f.now += int64(time.Minute)
		f.do(openOp(hubConn), slow)
	}
	const large, many = 3 * overtakingBytesMax / LeafWindowBytesMax, window.PacketIDs + 100

	for _, test := range []struct {
		name  string
		steps func(*fixture)
		sales int
	}{
		{"more bytes than may overtake at once", func(f *fixture) { afterOutage(f, sales(large, LeafWindowBytesMax)) }, large},
		{"more messages than a window has", func(f *fixture) { afterOutage(f, sales(many, 1)) }, many},
		{"a sale that has expired", func(f *fixture) {
			backlog := sales(3, 1)
			backlog[0].Message.Expiry = 1
			afterOutage(f, backlog)
			f.do(sales(1, 1)...)
		}, 3},
		{"a full window before the first reading", func(f *fixture) {
			f.do(slices.Concat(sales(2, LeafWindowBytesMin), []Op{reading}, sales(1, 1))...)
		}, 3},
		{"a second slow stream that has caught up", func(f *fixture) {
			caughtUp := selectOp(hubConn, LinkFilter{Pattern: "sale", Want: WantedByStream})
			caughtUp.Leaf.IsCompleteList = false
			f.do(slices.Concat([]Op{streams(WantedByStream | WantedBySlowStream), reading}, sales(2, 1), []Op{caughtUp})...)
		}, 2},
		{"a retained sale that is sent again", func(f *fixture) {
			retained := sales(1, 1)[0]
			retained.Message.Retain = true
			f.do(retained, reading)
			f.drainLeaf(hubConn)
			f.do(Op{Kind: SetLeafFilters, Conn: hubConn, Leaf: &LeafArgs{ReceivedPositions: &marks.List{}}}, sales(1, 1)[0])
		}, 2},
	} {
		f := newFixture()
		f.do(connectOp(deviceConn, "meter"), connectOp(tillConn, "till"), openOp(hubConn), slow)
		test.steps(f)
		f.reload(t)
		if got := f.drainLeaf(hubConn); len(got) != test.sales || slices.Contains(got, "reading") {
			t.Errorf("with %s, %d messages cross, want %d sales and no reading", test.name, len(got), test.sales)
		}
		f.Audit()
	}
}

func TestAlarmPassesFirstAfterAnOutageAlthoughAStreamIsSlow(t *testing.T) {
	const tillConn, alarmConn = depotConn, shopConn
	slow := selectOp(hubConn, LinkFilter{Pattern: "reading", Want: WantedByStream | WantedBySlowStream}, LinkFilter{Pattern: "*", Want: WantedBySession})
	f := newFixture()
	f.do(connectOp(tillConn, "till"), connectOp(alarmConn, "smoke"), openOp(hubConn), slow, awayOp(hubConn))
	f.do(slices.Repeat([]Op{publishOp(tillConn, "sale", 1, 1)}, 4*lowVolumeRatio)...)
	f.do(publishOp(alarmConn, "alarm", 1, 1), openOp(hubConn), slow)
	expect(t, "the first message", f.drainLeaf(hubConn)[0], "alarm")
}

func TestAlarmPassesABurstOfASiteThatHasNothingForTheSlowStream(t *testing.T) {
	const tillConn, alarmConn = depotConn, shopConn
	f := newFixture()
	f.do(connectOp(tillConn, "till"), connectOp(alarmConn, "smoke"), openOp(hubConn))
	f.do(slices.Repeat([]Op{publishOp(tillConn, "sale", 1, LeafWindowBytesMin)}, 2)...)
	f.do(selectOp(hubConn, LinkFilter{Pattern: "reading", Want: WantedByStream | WantedBySlowStream}))
	f.do(publishOp(tillConn, "sale", 1, LeafWindowBytesMin), publishOp(alarmConn, "alarm", 1, 1))
	expect(t, "the messages", f.drainLeaf(hubConn), []string{"sale", "alarm", "sale", "sale"})
}

func TestDroppedSuccessorPrecedesTheBacklogOfASlowStream(t *testing.T) {
	stream := func(want Want) Op { return selectOp(hubConn, LinkFilter{Pattern: "*", Want: want}) }
	status, reading := retainOp("status", "value"), publishOp(deviceConn, "reading", 1, 1)
	status.Message.QoS = 1
	f := newFixture()
	f.queues.LengthMax = 2
	f.do(connectOp(deviceConn, "device"), openOp(hubConn), stream(WantedByStream), status)
	f.do(stream(WantedByStream|WantedBySlowStream), awayOp(hubConn), status, reading, reading)
	f.do(openOp(hubConn), stream(WantedByStream))
	expect(t, "the messages", f.drainLeaf(hubConn), []string{"status", "status", "reading", "reading"})
}

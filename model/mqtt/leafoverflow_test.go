package mqtt

import (
	"slices"
	"testing"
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

	// After an outage, a window of readings is under way before the hub has named the stream again.
	f.do(awayOp(hubConn))
	f.do(slices.Repeat([]Op{publishOp(deviceConn, "reading", 1, LeafWindowBytesMin)}, 2)...)
	f.do(sales...)
	f.do(openOp(hubConn), slow)
	expectCrossing("after an outage", "reading", "status", "reading", "sale", "sale", "sale")

	f.do(wanted(WantedByStream, ""))
	expectCrossing("when the stream has caught up", "reading")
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

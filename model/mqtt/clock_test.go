package mqtt

import (
	"testing"
	"time"

	"weir/model/deadline"
	"weir/model/rules"
)

func TestClockSetBackKeepsLifetimes(t *testing.T) {
	checkLifetimesAfterSetback(t, rules.V7, [...]int64{8999, 7999, 10, 20, 10})
	checkLifetimesAfterSetback(t, rules.Latest, [...]int64{8999, 7999, 7210, 7220, 7210})
}

func checkLifetimesAfterSetback(t *testing.T, version rules.Version, want [5]int64) {
	t.Helper()
	const second, right, ahead = int64(time.Second), int64(100 * time.Hour), int64(2 * time.Hour)
	f := newFixture()
	f.queues.RunLength, f.version = 1, version
	storedAt := map[uint64]int64{1: right - second, 2: right + ahead}

	f.now = storedAt[1]
	f.do(connectOp(1, "publisher"), connectOp(2, "away"), subscribeOp(2, "a"), Op{Kind: Disconnect, Conn: 2, SessionExpiry: 9000})
	publish := publishOp(1, "a", 1, 1)
	publish.Message.Expiry, publish.Message.Retain = 8000, true
	f.do(publish)

	f.now = storedAt[2]
	publish.Message.Expiry = 10
	f.do(publish, Op{Kind: Disconnect, Conn: 1, SessionExpiry: 20})
	f.reload(t)

	f.now = right
	f.StepClock(deadline.Step{By: -ahead, Latest: right}, func(seq uint64) int64 { return storedAt[seq] })
	digest := f.Digest()
	f.reload(t)
	if f.Digest() != digest {
		t.Error("the checkpoint differs from the table")
	}

	away := f.byClientID["away"]
	queued := f.queueOf("away")[1]
	got := [...]int64{away.endAt, f.held.Get(away.queue.Front().Seq).Expires(), f.held.Get(queued.Seq).Expires(), f.byClientID["publisher"].endAt, f.Deadline()}
	for i := range got {
		got[i] = (got[i] - right) / second
	}
	if got != want {
		t.Errorf("the lifetimes end in %d seconds, want %d", got, want)
	}
}

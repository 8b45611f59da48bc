package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

const (
	uploader       = ident.Conn(1)
	uploadChunk    = 128 << 10
	notStoredError = `"err_code":10008,"description":"JetStream system temporarily unavailable: the message was not stored"`
)

func (r *rig) openUploader() {
	r.open(uploader, `"headers":true,"no_responders":true`)
	r.send(uploader, "SUB ack.* 1\r\n")
}

func (r *rig) uploaderPaused() bool {
	orders := readings(r.orders[uploader])
	return len(orders) > 0 && orders[len(orders)-1] == event.Paused
}

// uploadUntilPaused publishes chunks without running the disk, and calls between after each. The pause must come within bytesMax.
func (r *rig) uploadUntilPaused(subject string, bytesMax int, between func()) (sent int) {
	r.t.Helper()
	payload := make([]byte, uploadChunk)
	for !r.uploaderPaused() {
		if sent*uploadChunk > bytesMax {
			r.t.Fatalf("the client is still read after %d chunks", sent)
		}
		sent++
		op := wire.Op{Kind: wire.KindPub, Subject: []byte(subject), Reply: fmt.Append(nil, "ack.", sent), Payload: payload}
		r.node.Step(event.Input{Kind: event.Ops, Conn: uploader, Ops: []wire.Op{op}})
		between()
	}
	return sent
}

// expectUploaded checks that the client is read again, and that each chunk has its number as its sequence.
func (r *rig) expectUploaded(chunks int) {
	r.t.Helper()
	got := r.read(uploader)
	for i := 1; i <= chunks; i++ {
		ack := fmt.Sprintf(`{"stream":"S","seq":%d}`, i)
		if !strings.Contains(got, fmt.Sprintf("ack.%d 1 %d\r\n%s", i, len(ack), ack)) {
			r.t.Fatalf("chunk %d of %d is not stored in its place: %.500q", i, chunks, got)
		}
	}
	if r.uploaderPaused() {
		r.t.Error("the client stays paused")
	}
}

// newUploadCluster returns three servers with the stream S, and the uploader at a follower.
func newUploadCluster(t *testing.T, replicas int) (c *cluster, leader int, follower *rig) {
	c = newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","subjects":["S","$O.S.>"],"num_replicas":%d}`, replicas), "did_create")
	leader = int(c.leaderOf("S")[1] - '1')
	follower = c.rigs[(leader+1)%3]
	follower.openUploader()
	c.settle()
	return c, leader, follower
}

func TestSlowRoutePausesOnlyTheUploader(t *testing.T) {
	c, _, r := newUploadCluster(t, 1)
	sent := r.uploadUntilPaused("S", 1<<20, func() {})
	r.idle(6)

	r.open(2, `"headers":true`)
	r.send(2, "SUB info 1\r\n")
	r.pub(2, "$JS.API.STREAM.PURGE.S", "info", "") // it counts what is ahead of it in the log
	c.settle()

	r.expectUploaded(sent)
	if got := r.read(2); !strings.Contains(got, `"purged":2}`) {
		t.Errorf("the request of another client should wait only for the two chunks under way: %s", got)
	}
}

func TestSlowDiskPausesTheUploaderWhichIsNotStale(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Limits.PingIntervalNanos = 1e9 })
	r.openUploader()
	r.pub(uploader, "$JS.API.STREAM.CREATE.S", "", `{"name":"S"}`)

	sent := r.uploadUntilPaused("S", 33<<20, func() {})
	r.idle(6)
	for range sent {
		r.settleOnce()
	}
	r.expectUploaded(sent)
}

func TestSlowDiskOfTheLeaderPausesTheUploaderAtAFollower(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	c, leader, r := newUploadCluster(t, 1)
	c.rigs[leader].roundsMax = 1
	sent := r.uploadUntilPaused("S", 42<<20, c.settle)

	c.rigs[leader].roundsMax = 0
	c.run(10)
	r.expectUploaded(sent)
}

func TestSlowRoutePausesACorePublisherAndDropsNothing(t *testing.T) {
	c, leader, r := newUploadCluster(t, 1)
	c.rigs[leader].open(2, `"headers":true`)
	c.rigs[leader].send(2, "SUB core 1\r\n")
	c.settle()

	sent := r.uploadUntilPaused("core", 13<<20, func() {})
	c.run(1)
	if got := strings.Count(c.rigs[leader].read(2), "MSG core"); got != sent || r.uploaderPaused() {
		t.Errorf("%d of %d messages arrived; paused: %v", got, sent, r.uploaderPaused())
	}
}

func TestListenerBehindASlowRouteHoldsUpNoPublisherOfAStream(t *testing.T) {
	for _, reply := range []string{"", "ack.1"} {
		c, leader, follower := newUploadCluster(t, 1)
		follower.send(uploader, "SUB S 2\r\n")
		r := c.rigs[leader]
		r.openUploader()
		c.settle()

		// That is more than the route takes, and less than congests the stream.
		op := wire.Op{Kind: wire.KindPub, Subject: []byte("S"), Reply: []byte(reply), Payload: make([]byte, uploadChunk)}
		for range (25 << 20) / uploadChunk {
			r.node.Step(event.Input{Kind: event.Ops, Conn: uploader, Ops: []wire.Op{op}})
		}
		if r.uploaderPaused() {
			t.Errorf("with the reply %q the publisher is paused", reply)
		}

		delete(r.orders, uploader)
		r.node.Step(event.Input{Kind: event.Ops, Conn: uploader, Ops: []wire.Op{op}})
		for _, o := range r.orders[uploader] {
			if o.StallNanos > 0 {
				t.Error("the publisher is stalled for a copy that was dropped")
			}
		}
	}
}

func TestSlowLeafConnectionPausesTheUploader(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked = true })
	r.openLeaf(2, `"headers":true`)
	r.send(2, "LS+ S\r\n")
	r.openUploader()

	sent := r.uploadUntilPaused("S", 5<<20, func() {})
	r.settle()
	if got := strings.Count(r.read(2), "MSG S "); got != sent || r.uploaderPaused() {
		t.Errorf("%d of %d messages arrived; paused: %v", got, sent, r.uploaderPaused())
	}
}

func TestPublishesOutlastTheReconnectOfARoute(t *testing.T) {
	c, leader, r := newUploadCluster(t, 1)
	c.kill(leader)
	r.pub(uploader, "S", "ack.1", "")
	c.run(3)

	c.restart(leader)
	r.pub(uploader, "S", "ack.2", "")
	c.run(20)
	r.expectUploaded(2)
}

func TestRepeatAfterAnOutageIsStoredOnlyInOrder(t *testing.T) {
	c, leader, r := newUploadCluster(t, 1)
	expect := func(subject, reply, want string) {
		t.Helper()
		r.pub(uploader, subject, reply, "x")
		c.run(1)
		if got := r.read(uploader); !strings.Contains(got, want) {
			t.Errorf("%s got %q, want %s", reply, got, want)
		}
	}

	c.kill(leader)
	c.run(20)
	expect("S", "ack.1", "NATS/1.0 503")
	expect("S", "ack.2", "NATS/1.0 503")
	expect("$O.S.C.x", "ack.chunk", notStoredError)

	c.restart(leader)
	c.run(40)
	expect("S", "ack.1", `"seq":1}`)
	expect("S", "ack.3", `"seq":2}`)
	expect("S", "ack.2", notStoredError)
}

func TestPublishThatANewLeaderOverwritesGoesToThatLeader(t *testing.T) {
	c, leader, _ := newUploadCluster(t, 3)
	r := c.rigs[leader]
	r.openUploader()
	c.kill(leader)
	r.pub(uploader, "S", "ack.1", "lost")
	c.run(40)

	c.down[leader] = false
	c.connect(leader, (leader+1)%3)
	c.connect(leader, (leader+2)%3)
	c.run(20)
	r.expectUploaded(1)
}

func TestClientOfANewLeaderLeavesRoomInItsBacklog(t *testing.T) {
	c, leader, r := newUploadCluster(t, 3)
	c.expect(leader, "$JS.API.STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":"n%d"}}`, (leader+1)%3+1), `"success":true`)
	sent := r.uploadUntilPaused("S", 2<<20, func() {})
	c.run(10)
	r.expectUploaded(sent)
}

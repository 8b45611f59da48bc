package integration

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/node/engine"
	"weir/node/event"
)

// newDraftCluster returns three servers with the stream S, on which that many payloads make a draft. The leader has client 1.
func newDraftCluster(t *testing.T, payloads int) (c *cluster, leader int) {
	c = newClusterOf(t, 3, func(c *engine.Config) { c.JetStream.DraftBytes = payloads * draftedBytes })
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"num_replicas":3}`, `"did_create":true`)
	c.expect(0, "s", "first", `"seq":1`)
	leader = int(c.leaderOf("S")[1] - '1')
	c.rigs[leader].open(1, `"headers":true`)
	c.rigs[leader].send(1, "SUB in.> 1\r\n")
	return c, leader
}

func TestFollowerGathersOnlyBehindABusyDisk(t *testing.T) {
	c, leader := newDraftCluster(t, 2)
	follower := c.rigs[(leader+1)%3]
	written := 0
	follower.disk.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite {
			written += int(op.Len)
		}
	})

	follower.delays = func(c *event.Completion) bool { return c.Kind == event.Persist }
	for _, id := range "abcdef" {
		c.rigs[leader].publishDrafted(string(id))
		c.run(1)
		if len(follower.delayed) != 1 {
			t.Fatalf("after message %c the follower has begun %d appends, want only that of the first message", id, len(follower.delayed))
		}
	}
	follower.delays = nil
	follower.node.StepAll(follower.delayed)
	c.run(5)
	if payloads := written / draftedBytes; payloads != 7 {
		t.Errorf("the follower has written %d payloads, want the first twice and the other five once", payloads)
	}
}

func TestSmallMessageDoesNotWaitForTheDraftOfAnotherStream(t *testing.T) {
	c, leader := newDraftCluster(t, 2)
	c.expect(leader, "$JS.API.STREAM.CREATE.T", `{"name":"T","subjects":["t"],"num_replicas":3}`, `"did_create":true`)
	c.expect(leader, "t", "first", `"seq":1`)
	follower := c.rigs[(leader+1)%3]
	drafts := 0
	follower.disk.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpCreate && strings.HasSuffix(op.Name, ".draft") {
			drafts++
		}
	})
	publishLarge := func(ids string) {
		for _, id := range ids {
			c.rigs[leader].publishDrafted(string(id))
			c.run(1)
		}
	}

	follower.delays = func(c *event.Completion) bool { return c.Kind == event.Persist }
	publishLarge("abcd")
	c.rigs[leader].send(1, "PUB t in.t 1\r\nx\r\n")
	c.run(1)
	if appends := len(follower.delayed); appends != 2 || drafts != 0 {
		t.Fatalf("the follower has begun %d appends with %d drafts, want 2 with none", appends, drafts)
	}

	publishLarge("efg")
	follower.delays = nil
	follower.node.StepAll(follower.delayed)
	c.run(5)
	if drafts != 1 {
		t.Errorf("the large messages after the small one got %d drafts, want 1", drafts)
	}
}

func TestReplicatedDraftsSurviveABlackout(t *testing.T) {
	c, leader := newDraftCluster(t, 1)
	c.rigs[leader].publishDrafted("abc")
	c.run(1)
	if got := c.rigs[leader].read(1); !strings.Contains(got, `"seq":4`) {
		t.Fatalf("the messages are not acknowledged: %s", got)
	}

	for i, r := range c.rigs {
		r.disk = r.disk.Crash(memfs.LoseAll, 0)
		r.forgetRequestConn()
		c.down[i] = true
	}
	for _, follower := range []int{(leader + 1) % 3, (leader + 2) % 3} {
		c.restart(follower)
		if len(c.rigs[follower].disk.Files("data/drafts")) == 0 {
			t.Fatalf("the log of follower n%d refers to no draft", follower+1)
		}
	}
	c.run(60)
	for i, id := range "abc" {
		got := c.request((leader+1)%3, "$JS.API.STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, i+2))
		if !strings.Contains(got, base64.StdEncoding.EncodeToString([]byte(draftedPayload(id)))) {
			t.Errorf("message %c is lost: %.200s", id, got)
		}
	}
}

func TestDraftsOfReplacedEntriesAreRemoved(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		c, leader := newDraftCluster(t, 2)
		old := c.rigs[leader]
		c.kill(leader) // for the others; it goes on taking publishes
		for _, ids := range []string{"abc", "def", "ghi", "jkl"} {
			old.publishDrafted(ids)
			old.sleep(engine.TickNanosDefault)
		}
		c.run(60)
		if len(old.disk.Files("data/drafts")) == 0 {
			t.Fatal("the leader that is cut off has no draft")
		}

		if restarts {
			c.restart(leader)
		} else {
			c.down[leader] = false
			for _, other := range []int{(leader + 1) % 3, (leader + 2) % 3} {
				old.node.Step(event.Input{Kind: event.PeerDown, Peer: c.rigs[other].config.Server})
				c.connect(leader, other)
			}
		}
		c.run(60)
		c.expect((leader+1)%3, "s", draftedPayload('z'), `"seq":`) // enough for a checkpoint, which is still before the last draft
		c.runFor(time.Minute)
		if left := old.disk.Files("data/drafts"); len(left) > 0 {
			t.Errorf("restart %v: %v outlive their entries", restarts, left)
		}
	}
}

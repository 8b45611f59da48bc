package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/node/engine"
)

// draftedBytes is the size of the payloads of these tests. Each is large enough for a draft.
const draftedBytes = 128 << 10

func newDraftRig(t *testing.T) *rig {
	r := newRig(t, func(c *engine.Config) { c.JetStream.DraftBytes = draftedBytes })
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"],"allow_direct":true}`)
	return r
}

func draftedPayload(id rune) string { return strings.Repeat(string(id), draftedBytes) }

// publishDrafted publishes, in one step, a message for each letter, which is also its ID.
func (r *rig) publishDrafted(ids string) {
	var text strings.Builder
	for _, id := range ids {
		header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %c\r\n\r\n", id)
		fmt.Fprintf(&text, "HPUB s in.x %d %d\r\n%s%s\r\n", len(header), len(header)+draftedBytes, header, draftedPayload(id))
	}
	r.send(1, text.String())
}

// expectDrafted checks the messages of the stream now and after each of two power losses. '-' stands for a missing message.
func (r *rig) expectDrafted(ids string) {
	r.t.Helper()
	for crashes := range 3 {
		if crashes > 0 {
			r.disk = r.disk.Crash(memfs.LoseAll, 0)
			r.restart()
			r.open(1, `"headers":true`)
			r.send(1, "SUB in.> 1\r\n")
		}
		for i, id := range ids {
			want := draftedPayload(id)
			if id == '-' {
				want = "NATS/1.0 404"
			}
			if got := r.get(1, "S", itoa(i+1)); !strings.Contains(got, want) {
				r.t.Fatalf("after %d crashes message %d is not %c: %.200s", crashes, i+1, id, got)
			}
		}
	}
}

func TestLargePayloadsAreWrittenOnce(t *testing.T) { expectWrittenOnce(t, newDraftRig(t)) }

func TestLargePayloadsAreWrittenOnceInLazyMode(t *testing.T) {
	r := newDraftRig(t)
	r.storage.Log.Lazy = true
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	expectWrittenOnce(t, r)
}

func expectWrittenOnce(t *testing.T, r *rig) {
	written := 0
	r.disk.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite {
			written += int(op.Len)
		}
	})
	r.publishDrafted("abc")
	r.publishDrafted("d")
	if ratio := float64(written) / (4 * draftedBytes); ratio > 1.1 {
		t.Errorf("%.2f bytes are written per byte of payload", ratio)
	}
	r.expectDrafted("abcd-")
}

// TestBulkLoadIsWrittenOnce keeps the default sizes, at which an append is larger than what a step applies, and checkpoints fall due in the
// middle of one.
func TestBulkLoadIsWrittenOnce(t *testing.T) {
	const bursts = 4
	for _, size := range []int{4 << 10, 64 << 10, 1 << 20} {
		burstBytes := min(6<<20, 512*size) // the parser returns 512 operations at a time
		r := newRig(t, func(c *engine.Config) { c.JetStream.CheckpointBytes = burstBytes * 3 / 2 })
		r.open(1, `"headers":true`)
		r.send(1, "SUB in.> 1\r\n")
		r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"]}`)
		burst := strings.Repeat(fmt.Sprintf("PUB s in.x %d\r\n%s\r\n", size, strings.Repeat("x", size)), burstBytes/size)
		written := 0
		r.disk.OnOp(func(op memfs.Op) {
			if op.Kind == memfs.OpWrite {
				written += int(op.Len)
			}
		})
		for range bursts {
			r.send(1, burst)
			r.sleep(100e6)
		}
		if acks := strings.Count(r.read(1), `"seq"`); acks != bursts*burstBytes/size {
			t.Fatalf("%d messages of %d bytes are acknowledged", acks, size)
		}
		if ratio := float64(written) / float64(bursts*burstBytes); ratio > 1.1 {
			t.Errorf("%.2f bytes are written per byte of payloads of %d bytes", ratio, size)
		}
	}
}

func TestRefutedDraftIsRemovedAfterACheckpoint(t *testing.T) {
	for published, stored := range map[string]string{"abac": "abc-", "aba": "ab-"} { // order-free: independent cases
		r := newDraftRig(t)
		r.publishDrafted(published)
		if len(r.disk.Files("data/drafts")) == 0 {
			t.Fatalf("%s: the draft is gone while the log refers to it", published)
		}
		r.sleep(30e9) // an idle stream is checkpointed
		if left := len(r.disk.Files("data/drafts")); left != 0 {
			t.Errorf("%s: %d drafts are left", published, left)
		}
		r.expectDrafted(stored)
	}
}

func TestErasingADraftedMessageKeepsTheLogIntact(t *testing.T) {
	r := newDraftRig(t)
	r.publishDrafted("abc")
	r.pub(1, "$JS.API.STREAM.MSG.DELETE.S", "in.x", `{"seq":2}`)
	if r.blocksHold(draftedPayload('b')) {
		t.Error("the message is still in its block")
	}
	r.expectDrafted("a-c")
	r.sleep(30e9)
	if r.blocksHold(draftedPayload('b')) || len(r.disk.Files("data/drafts")) != 0 {
		t.Error("a copy of the message outlives the checkpoint")
	}
}

func TestDeletingAStreamRemovesTheDraftsOfAnEarlierProcess(t *testing.T) {
	r := newDraftRig(t)
	r.publishDrafted("aba")
	r.disk = r.disk.Crash(memfs.LoseAll, 0)
	r.restart()
	if len(r.disk.Files("data/drafts")) == 0 {
		t.Fatal("the draft is gone while the log refers to it")
	}

	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.DELETE.S", "in.x", "")
	if left := r.disk.Files("data/drafts"); len(left) > 0 {
		t.Errorf("%v outlive their stream", left)
	}
}

func TestDraftsAreRecoveredFromACopyWithoutEmptyDirectories(t *testing.T) {
	r := newDraftRig(t)
	r.publishDrafted("ab")
	if err := errors.Join(r.disk.SyncDir("data/drafts"), r.disk.SyncDir("data/groups/10/msgs"),
		r.disk.Remove("data/drafts"), r.disk.SyncDir("data")); err != nil {
		t.Fatal(err)
	}
	r.expectDrafted("ab")
}

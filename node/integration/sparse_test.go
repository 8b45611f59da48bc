package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

const oldBucketKeys, oldBucketGap = 1000, 5000

// oldBucketBytesPerKey is the most that a key of such a bucket may take in a checkpoint.
const oldBucketBytesPerKey = 150

// restoreOldBucket restores the stream KV, whose keys lie far apart.
func (r *rig) restoreOldBucket() {
	r.t.Helper()
	state := jsapi.StreamState{Msgs: oldBucketKeys, FirstSeq: oldBucketGap, LastSeq: oldBucketKeys * oldBucketGap}
	plain := (&archive.State{StreamState: state, Time: 1}).Append(nil)
	for seq := state.FirstSeq; seq <= state.LastSeq; seq += oldBucketGap {
		m := archive.Message{Seq: seq, Time: int64(seq), Subject: fmt.Appendf(nil, "KV.%d", seq), Payload: make([]byte, 300)}
		plain = archive.AppendMessage(plain, &m)
	}

	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\n")
	data := archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(plain))
	if answer := r.restore(`{"name":"KV","subjects":["KV.>"],"max_msgs_per_subject":1}`, data); answer["error"] != nil {
		r.t.Fatal(answer)
	}
}

// expectOldBuckets checks what copies of that stream take on the disk, and that a restart finds their keys.
func (r *rig) expectOldBuckets(names ...string) {
	r.t.Helper()
	r.pass(30)
	files := strings.Count(strings.Join(r.disk.Files("data"), " "), ".blk")
	if bytes := r.checkpointBytes() / int64(len(names)*oldBucketKeys); files != len(names) || bytes > oldBucketBytesPerKey {
		r.t.Errorf("%d streams have %d blocks, and %d bytes of checkpoint for each key", len(names), files, bytes)
	}

	r.restart()
	r.withClient()
	for _, name := range names {
		for seq := oldBucketGap; seq <= oldBucketKeys*oldBucketGap; seq += 111 * oldBucketGap {
			got := r.mustAPI("STREAM.MSG.GET."+name, fmt.Sprintf(`{"last_by_subj":"KV.%d"}`, seq))
			if !strings.Contains(got, fmt.Sprintf(`"seq":%d,`, seq)) {
				r.t.Fatalf("key %d of %s: %s", seq, name, got)
			}
		}
	}
}

func TestOldBucketAndItsMirrorTakeOneBlockEach(t *testing.T) {
	r := newRig(t, nil)
	r.restoreOldBucket()
	r.api("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"KV"}}`)
	r.expectOldBuckets("KV", "M")
}

func TestPurgeFreesSpaceWhileTheStreamIsInUse(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	for name, purge := range map[string]string{"a subject": `{"filter":"S.drop"}`, "a few blocks": `{"keep":1}`} {
		r := newRig(t, func(c *engine.Config) { c.JetStream.BlockBytes = 256 << 10 }).withClient()
		r.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["S.>"]}`)
		for range 15 {
			r.burst(1, 1000, "S.keep")
			r.burst(99, 1000, "S.drop")
		}
		r.pass(30)

		r.mustAPI("STREAM.PURGE.S", purge)
		for range 11 {
			r.burst(1, 10, "S.keep")
			r.pass(1)
		}
		if used := r.blockBytes(); used > 20_000 {
			t.Errorf("after a purge of %s the blocks take %d bytes", name, used)
		}
	}
}

func TestCompressedBucketIsReadOnlyToBeCompacted(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.JetStream.BlockBytes = 128 << 10 }).withClient()
	r.mustAPI("STREAM.CREATE.K", `{"name":"K","subjects":["K.>"],"max_msgs_per_subject":1,"compression":"s2"}`)
	put := func(first, step, size int) {
		for key := first; key < 400; key += step {
			r.burst(1, size, fmt.Sprint("K.", key))
		}
	}
	for key := range 400 {
		size := 100
		if key%50 == 0 {
			size = 50_000
		}
		put(key, 400, size)
	}
	r.pass(30)

	measured, copied := 0, 0
	r.submitted = func(ops []event.Op) {
		for i := range ops {
			if block := &ops[i].Block; block.To == 0 {
				measured += len(block.From)
			} else {
				copied += len(block.From)
			}
		}
	}
	put(1, 10, 100)
	r.pass(30)
	r.restart()
	r.withClient().pass(30)
	if measured+copied > 0 {
		t.Errorf("after updates of small values, %d blocks were measured and %d copied", measured, copied)
	}

	put(0, 50, 100)
	r.pass(30)
	if measured > 0 || copied != 4 {
		t.Errorf("after updates of the large values, %d blocks were measured and %d copied, want 0 and 4", measured, copied)
	}
}

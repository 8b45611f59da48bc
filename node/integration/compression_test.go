package integration

import (
	"path"
	"runtime"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
	"weir/spec/gate"
)

// TestEraseInACompressedBlockGoesOnAfterACrash restarts a stream that is never idle, and too quiet for a checkpoint.
func TestEraseInACompressedBlockGoesOnAfterACrash(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	r := newRig(t, func(c *engine.Config) { c.JetStream.BlockBytes = 64 << 10 }).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","compression":"s2"}`)
	r.burst(100, 1000, "S")
	r.pass(30)
	var crashed *memfs.FS
	var marked string
	r.submitted = func(ops []event.Op) {
		if at := slices.IndexFunc(ops, func(op event.Op) bool { return op.Kind == event.Rewrite }); at >= 0 && crashed == nil {
			crashed = r.disk.Crash(memfs.KeepAll, 0)
			marked = blockPath(&ops[at])
		}
	}
	r.mustAPI("STREAM.MSG.DELETE.S", `{"seq":7}`)
	if crashed == nil || !slices.Contains(crashed.Files("data"), marked) || slices.Contains(r.disk.Files("data"), marked) {
		t.Fatalf("the block %q was not replaced", marked)
	}

	r.disk = crashed
	r.restart()
	r.withClient()
	for range 30 {
		r.burst(1, 10, "S")
		r.pass(1)
	}
	if slices.Contains(r.disk.Files("data"), marked) {
		t.Error("the block with the erased message is still there")
	}
	if used := r.blockBytes(); used > 20_000 {
		t.Errorf("the copy is not compressed: the blocks take %d bytes", used)
	}
}

// blockPath returns the file of the first block that a Rewrite copies.
func blockPath(op *event.Op) string {
	return path.Join("data", storage.GroupDir(op.Group), "msgs", msgstore.FileName(op.Block.From[0].Block))
}

// Compressing a payload when it is applied allocates a buffer of the payload's size, whereas the payloads of one append share a buffer.
func TestLargePayloadsAreCompressedBeforeTheyAreApplied(t *testing.T) {
	const count, size = 32, 64 << 10
	allocated := func(ahead bool) int64 {
		r := newRig(t, nil).withClient()
		r.mustAPI("STREAM.CREATE.S", `{"name":"S","compression":"s2","allow_direct":true}`)
		r.burst(1, size, "S")
		r.submitted = func(ops []event.Op) {
			for _, op := range ops {
				for i := range op.Compress {
					if !ahead {
						op.Compress[i] = new(msgstore.Precompressed) // the storage compresses this in place of the payload
					}
				}
			}
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.burst(count, size, "S")
		runtime.ReadMemStats(&after)

		r.send(1, "SUB in.> 2\r\n")
		if got := r.get(1, "S", itoa(count)); !strings.Contains(got, strings.Repeat("x", size)) {
			t.Errorf("a message comes back as %.200s", got)
		}
		return int64(after.TotalAlloc - before.TotalAlloc)
	}

	if ahead, late := allocated(true), allocated(false); late-ahead < count*size/2 {
		t.Errorf("publishing allocates %d bytes, and %d if the storage compresses nothing", ahead, late)
	}
}

package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

// TestRemovedReplicasLeaveNoFiles scales a stream down and then deletes it. Files that stay count against no limit, so an account could fill
// the disk with them.
func TestRemovedReplicasLeaveNoFiles(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	for range 4 {
		c.request(0, "S", strings.Repeat("x", 1<<19))
	}
	expect := func(when string, want int) {
		t.Helper()
		c.run(700)
		holders := 0
		for _, r := range c.rigs {
			holders += min(len(r.disk.Files("data/groups/10"))+len(r.disk.Files("data/dropped")), 1)
		}
		if holders != want {
			t.Errorf("%s: %d servers have files of the stream, want %d", when, holders, want)
		}
	}
	expect("at first", 3)
	c.request(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","num_replicas":1}`)
	expect("after scaling down", 1)
	c.request(0, "$JS.API.STREAM.DELETE.S", "")
	expect("after the deletion", 0)
}

// TestDeletedStreamLeavesNoDrafts deletes a stream that has rejected a drafted message, before any checkpoint.
func TestDeletedStreamLeavesNoDrafts(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.DraftBytes = 1000 })
	r.open(1, `"headers":true`)
	r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","max_msg_size":1}`)
	r.pub(1, "S", "", strings.Repeat("x", 2000))
	before := r.disk.Files("data/drafts")
	r.pub(1, "$JS.API.STREAM.DELETE.S", "", "")
	if after := r.disk.Files("data/drafts"); len(before) != 1 || len(after) != 0 {
		t.Errorf("drafts before the deletion: %v, after it: %v", before, after)
	}
}

package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/engine"
)

// TestFastBatchesEndWithTheirStream deletes streams with open fast batches, on a server that allows only one at a time.
func TestFastBatchesEndWithTheirStream(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.Batches.Total = 1 })
	ask := r.asker(1)
	for range 3 {
		ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_batched":true}`)
		r.send(1, "PUB s in.b.10.fail.1.0.$FI 1\r\nx\r\n")
		if got := r.read(1); !strings.Contains(got, `"type":"ack"`) {
			t.Fatalf("a fast batch begins with %s", got)
		}
		if got := ask("$JS.API.STREAM.DELETE.S", ""); !strings.Contains(got, `"success":true`) {
			t.Fatalf("delete: %s", got)
		}
	}
}

// TestAtomicBatchIsStoredOnlyIfAllOfItHasRoom commits a batch whose messages fit the account's limit singly but not together.
func TestAtomicBatchIsStoredOnlyIfAllOfItHasRoom(t *testing.T) {
	const size = 1000
	r := newRig(t, func(config *engine.Config) { config.JetStream.Limits.Account.MaxStore = 4 * size })
	ask := r.asker(1)
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_atomic":true}`)
	commit := func(id string, messages int) string {
		r.read(1)
		for seq := 1; seq <= messages; seq++ {
			hdr := fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n", id, seq)
			if seq == messages {
				hdr += "Nats-Batch-Commit: 1\r\n"
			}
			hdr += "\r\n"
			r.send(1, fmt.Sprintf("HPUB s in.x %d %d\r\n%s%s\r\n", len(hdr), len(hdr)+size, hdr, strings.Repeat("x", size)))
		}
		return r.read(1)
	}
	if got := commit("large", 5); !strings.Contains(got, `"err_code":10002`) {
		t.Errorf("a batch without room gets %.300s", got)
	}
	if got := commit("small", 3); !strings.Contains(got, `"batch":"small","count":3`) {
		t.Errorf("a batch with room gets %.300s", got)
	}
}

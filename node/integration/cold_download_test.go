package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
)

// The bound on the bytes of one Deliver must not make a download wait for the disk after every few chunks.
func TestAColdDownloadOverlapsItsReads(t *testing.T) {
	const (
		chunks  = 15 // fit into the first window of flow control
		ordered = `"ack_policy":"none","max_deliver":1,"mem_storage":true,"num_replicas":1,"inactive_threshold":60000000000`
		// There are two Delivers. Each reads its first message, and then all others together.
		waitsMax = 4
	)
	for _, reader := range []struct{ name, config, pull string }{
		{name: "flow control", config: ordered + `,"flow_control":true,"idle_heartbeat":5000000000,"deliver_subject":"to"`},
		{name: "max_bytes", config: ordered, pull: `{"batch":100,"max_bytes":8000000}`},
	} {
		t.Run(reader.name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.JetStream.CacheBytes, c.JetStream.BlockBytes = 1, 64<<10 })
			r.open(1, `"headers":true`)
			r.send(1, "SUB to 1\r\n")
			r.pub(1, "$JS.API.STREAM.CREATE.S", "nobody", `{"name":"S"}`)
			for range chunks {
				r.pub(1, "S", "", strings.Repeat("x", 128<<10))
			}

			r.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
			r.pub(1, "$JS.API.CONSUMER.CREATE.S.C", "nobody", `{"stream_name":"S","config":{`+reader.config+`}}`)
			if reader.pull != "" {
				r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "to", reader.pull)
			}

			waits := 0
			for ; len(r.delayed) > 0; waits++ {
				reads := r.delayed
				r.delayed = nil
				r.now.Mono += 5e6
				r.now.Wall += 5e6
				r.node.StepAll(reads)
				r.settle()
			}

			got := strings.Count(r.read(1), "MSG S ")
			if got != chunks || waits == 0 || waits > waitsMax {
				t.Errorf("got %d chunks after %d waits for the disk, want %d after 1 to %d", got, waits, chunks, waitsMax)
			}
		})
	}
}

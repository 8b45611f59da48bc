package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
	"weir/transport/wire"
)

// TestSubjectThatNoBlockCanHoldIsRefused publishes to a subject of 70,000 bytes, which a configuration may allow on a line, alone and
// in batches.
func TestSubjectThatNoBlockCanHoldIsRefused(t *testing.T) {
	const line = 1 << 20
	for _, storage := range []string{"file", "memory"} {
		r := newRig(t, func(config *engine.Config) { config.Limits.ControlLineBytes = line })
		ask := r.asker(1)
		r.parsers[1] = wire.NewParser(wire.Limits{ControlLineBytes: line, PayloadBytes: 1 << 20})
		ask("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_atomic":true,"allow_batched":true,"storage":"`+storage+`"}`)
		long := "s." + strings.Repeat("x", 70_000)
		r.read(1)
		hdr := "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1\r\n\r\n"
		for _, publish := range []string{
			"PUB " + long + " in.x 0\r\n\r\n",
			"PUB " + long + " in.b.10.fail.1.2.$FI 0\r\n\r\n",
			"HPUB " + long + " in.x " + itoa(len(hdr)) + " " + itoa(len(hdr)) + "\r\n" + hdr + "\r\n",
		} {
			if r.send(1, publish); !strings.Contains(r.read(1), `"err_code":10077`) {
				t.Errorf("%s: a subject that is too long is not refused", storage)
			}
		}
		if got := ask("s."+strings.Repeat("x", 60_000), ""); !strings.Contains(got, `"seq":1`) {
			t.Errorf("%s: a subject that is not too long gets %.200s", storage, got)
		}
	}
}

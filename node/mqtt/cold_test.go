package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/disk/vfs"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/mqttwire"
)

// A subscriber gets every fourth message from the disk, and acknowledges none. The messages are too large for the pages of so small a cache.
func TestMessagesOnTheDiskAreReadInBatches(t *testing.T) {
	for _, test := range []struct {
		name                 string
		retained             bool
		count, bytes, window int
		// Every repeatEach-th read fails as if a rewrite had overtaken it, so that it ends after later ones.
		repeatEach int
		// The most waits for the disk, and the most reads in one of them.
		waits, together int
	}{
		{name: "retained", retained: true, count: 160, bytes: 1100, window: 1000, waits: 12, together: 16},
		{name: "queued", count: 160, bytes: 1100, window: 1000, waits: 12, together: 16},
		{name: "small window", count: 20, bytes: 1100, window: 5, waits: 1, together: 5},
		{name: "large messages", count: 4, bytes: 550 << 10, window: 1000, waits: 2, together: 2},
		{name: "repeated reads", count: 40, bytes: 1100, window: 1000, repeatEach: 7, waits: 40, together: 16},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 1, func(c *engine.Config) {
				c.JetStream.CacheBytes, c.JetStream.CheckpointBytes, c.MQTT.MaxAckPending = 1, 1, test.window
			})
			s := c.servers[0]
			if !test.retained {
				connected(s, "d", mqttwire.V311, "+/0", 1).send(mqttwire.Packet{Type: mqttwire.DISCONNECT})
			}
			packets := publishes(4*test.count, 1, test.bytes, func(i int) string { return fmt.Sprintf("%03d/%d", i/4, i%4) })
			for i := range packets {
				packets[i].Retain = true
			}
			connected(s, "publisher", mqttwire.V311, "", 0).send(packets...)
			c.wait(time.Second)

			reads, waits, together := 0, 0, 0
			s.onDisk = func(done []event.Completion) {
				before := reads
				for i := range done {
					if done[i].Kind != event.Fetch {
						continue
					}
					reads++
					if test.repeatEach > 0 && reads%test.repeatEach == 0 {
						done[i].Err, done[i].Unordered = vfs.ErrIO, true
					}
				}
				waits += min(reads-before, 1)
				together = max(together, reads-before)
			}

			var got, want []int
			d := newDevice(s, mqttwire.V311)
			d.onPacket = func(p *mqttwire.Packet) {
				if p.Type == mqttwire.PUBLISH {
					got = append(got, number(strings.TrimSpace(string(p.Payload))))
				}
			}
			d.send(connectPacket("d", mqttwire.V311))
			if test.retained {
				d.send(subscribePacket("+/0", 1))
			}
			c.wait(time.Second)

			for i := range min(test.count, test.window) {
				want = append(want, 4*i)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got messages %v, want %v", got, want)
			}
			if waits > test.waits || together != test.together {
				t.Errorf("%d waits for up to %d reads, want at most %d for %d", waits, together, test.waits, test.together)
			}
		})
	}
}

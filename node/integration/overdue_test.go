package integration

import (
	"strings"
	"testing"
	"time"
)

// TestMessagesExpireWhileTheServerIsDown asks right after a start, when more has expired than one Tick removes.
func TestMessagesExpireWhileTheServerIsDown(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"],"max_age":60000000000}`)
	for range 20 {
		r.send(1, strings.Repeat("PUB s 0\r\n\r\n", 500))
	}
	r.sleep(int64(50 * time.Second))
	r.pub(1, "s", "", "young")
	r.read(1) // a PING
	r.expectMessages("S", 10_001)

	r.now.Wall += int64(20 * time.Second)
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\n")
	r.expectMessages("S", 1)

	r.api("STREAM.UPDATE.S", `{"name":"S","subjects":["s"],"max_age":1000000000}`)
	r.expectMessages("S", 0)
}

package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

// TestAcksOfAnotherSystemCountThere has a stream and a consumer with names that another system, linked by a leaf node, has too.
func TestAcksOfAnotherSystemCountThere(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.Linked = true })
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S","subjects":["s"]}`)
	r.pub(1, "$JS.API.CONSUMER.CREATE.S.C", "in.x", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`)
	r.pub(1, "s", "in.x", "m")
	r.read(1)
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "in.next", "")
	got := r.read(1)
	reply := got[strings.Index(got, "$JS.ACK."):]
	reply = reply[:strings.IndexByte(reply, ' ')]
	tokens := strings.Split(reply, ".")
	tokens[7] += "1" // the time of another message
	r.pub(1, strings.Join(tokens, "."), "in.ack", "")
	if got := r.read(1); strings.Contains(got, "MSG in.ack") {
		t.Errorf("the acknowledgement of another message is taken: %s", got)
	}
	r.pub(1, reply, "in.ack", "")
	if got := r.read(1); !strings.Contains(got, "MSG in.ack 1 0") {
		t.Errorf("the right one is not: %s", got)
	}
}

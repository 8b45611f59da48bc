package integration

import (
	"strings"
	"testing"

	"weir/model/meta"
)

// A stream with no_ack only listens, for example to keep an audit log. The reply subjects of its messages belong to other responders.
func TestDeletedStreamWithoutAcksAnswersNoPublish(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["service"],"no_ack":true,"num_replicas":3}`, `"did_create":true`)
	c.run(20)
	leader := int(c.leaderOf("AUDIT")[1] - '1')
	r := c.rigs[leader]
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB in 1\r\n")

	// The publish cannot be committed, so it still waits when the stream is deleted.
	c.mute = meta.FirstGroup
	r.pub(1, "service", "in", "request")
	c.expect(leader, "$JS.API.STREAM.DELETE.AUDIT", "", `"success":true`)
	c.run(5)
	if got := r.read(1); strings.Contains(got, "MSG") {
		t.Errorf("the publisher got %q", got)
	}
}

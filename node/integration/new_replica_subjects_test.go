package integration

import (
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// A new replica begins with the stream's first configuration, and can take long to catch up.
func TestServerWithANewReplicaTakesPublishesOnTheCurrentSubjects(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["first"],"num_replicas":3}`, `"created"`)
	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["current"],"num_replicas":3}`, `"current"`)

	const heir = 3
	c.drops = func(_, to int, f *peerwire.Frame) bool {
		return to == heir && f.Kind == peerwire.Raft && f.Group == meta.FirstGroup
	}
	c.wipe(2, func(*engine.Config) {})
	c.runUntil("the new server has a replica", func() bool { return len(c.members(heir)) > 0 })
	c.run(50)
	c.expect(heir, "current", "", `"seq":1`)

	c.kill(heir)
	c.restart(heir)
	c.rigs[heir].forgetRequestConn()
	c.run(50)
	c.expect(heir, "current", "", `"seq":2`)
	c.expect(heir, "first", "", "NATS/1.0 503")
}

package integration

import (
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// laggingServer is the server that withLaggingReplica adds.
const laggingServer = 3

// withLaggingReplica returns a cluster in which a new server has a replica of S that gets no entries. Such a replica keeps the stream's
// first configuration, whose subject is "first". The stream's subject is now "current".
func withLaggingReplica(t *testing.T) *cluster {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["first"],"num_replicas":3}`, `"created"`)
	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["current"],"num_replicas":3}`, `"current"`)

	c.drops = func(_, to int, f *peerwire.Frame) bool {
		return to == laggingServer && f.Kind == peerwire.Raft && f.Group == meta.FirstGroup
	}
	c.wipe(2, func(*engine.Config) {})
	c.runUntil("the new server has a replica", func() bool { return len(c.members(laggingServer)) > 0 })
	c.run(50)
	return c
}

func TestServerWithANewReplicaTakesPublishesOnTheCurrentSubjects(t *testing.T) {
	c := withLaggingReplica(t)
	c.expect(laggingServer, "current", "", `"seq":1`)

	c.kill(laggingServer)
	c.restart(laggingServer)
	c.rigs[laggingServer].forgetRequestConn()
	c.run(50)
	c.expect(laggingServer, "current", "", `"seq":2`)
	c.expect(laggingServer, "first", "", "NATS/1.0 503")
}

func TestServerWithANewReplicaFollowsASubjectToAnotherStream(t *testing.T) {
	for _, wasDown := range []bool{false, true} {
		c := withLaggingReplica(t)
		if wasDown {
			c.kill(laggingServer)
			c.run(50)
		}
		c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["next"],"num_replicas":3}`, `"next"`)
		c.expect(0, "$JS.API.STREAM.CREATE.T", `{"name":"T","subjects":["current"]}`, `"created"`)
		if wasDown {
			c.restart(laggingServer)
		}
		c.run(50)

		c.expect(laggingServer, "current", "", `"stream":"T"`)
		c.run(50)
		c.expect(0, "$JS.API.STREAM.INFO.T", "", `"messages":1,`)
		c.expect(laggingServer, "next", "", `"stream":"S","seq":1`)
	}
}

package integration

import (
	"fmt"
	"testing"

	"weir/model/jsapi"
)

func TestCancelledMoveLeavesTheStreamWhereItWas(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	c.request(0, "S", "hello")
	from := c.leaderOf("S")
	c.rigs[0].open(1, `"headers":true`)
	c.rigs[0].pub(1, "$JS.API.STREAM.PEER.EVACUATE.S", "", fmt.Sprintf(`{"peer":%q}`, from))
	var info jsapi.StreamInfoResponse
	c.ask(0, "$JS.API.STREAM.CANCEL_MOVE.S", "", &info)
	if info.Error != nil || info.Type != jsapi.TypeStreamCancelMove {
		t.Fatalf("answer %+v", info.Response)
	}
	c.run(100)
	var after jsapi.StreamInfoResponse
	c.ask(1, "$JS.API.STREAM.INFO.S", "", &after)
	if after.State.Msgs != 1 || after.Cluster.Leader != from || len(after.Cluster.Replicas) != 0 {
		t.Errorf("state %+v, cluster %+v, want one message on %s", after.State, after.Cluster, from)
	}
}

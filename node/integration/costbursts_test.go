package integration

import (
	"runtime"
	"strings"
	"testing"

	"weir/node/event"
	"weir/spec/gate"
	"weir/transport/wire"
)

// TestABurstDoesNotWalkACrowdForEachRequest covers the requests that have to look at all streams or consumers. TestCostsBesideCrowds
// asks each of them once, and one walk fits into a step. Here many arrive in one step, which must leave most of them to later steps.
// Each of these walks builds a list, so allocated bytes can stand for the work, and no instrumented build is needed.
func TestABurstDoesNotWalkACrowdForEachRequest(t *testing.T) {
	gate.Only(t, "builds a large state")

	const few, many, burst, pointerBytes = 20, 420, 1000, 8
	crowded := func(size int) *scene {
		s := newScene(t, 1, size)
		requestForEach("$JS.API.STREAM.CREATE.N#", `{"name":"N#","storage":"memory"}`)(s)
		requestForEach("$JS.API.CONSUMER.CREATE.S.n#", consumerRequest("S", "n#", `"filter_subject":"s.own"`))(s)
		return s
	}
	small, large := crowded(few), crowded(many)

	for _, subject := range []string{"INFO", "STREAM.NAMES", "STREAM.LIST", "CONSUMER.NAMES.S", "CONSUMER.LIST.S"} {
		// With an empty page, the walk is all that depends on the crowd.
		request := pubLine(appConn, "$JS.API."+subject, `{"offset":100000}`)
		growth := large.allocatedByBurst(request, burst) - small.allocatedByBurst(request, burst)
		if walks := growth / ((many - few) * pointerBytes); walks > burst/4 {
			t.Errorf("%s: one step allocates as much as %d lists of the crowd, for %d requests", subject, walks, burst)
		}
	}
}

// allocatedByBurst sends a request count times in one step, and waits for all responses. It returns the bytes that this step allocated.
func (s *scene) allocatedByBurst(request string, count int) int64 {
	one, _, err := s.server.parsers[appConn].Feed([]byte(request), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	var ops []wire.Op
	for range count {
		ops = append(ops, one...)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.server.node.Step(event.Input{Kind: event.Ops, Conn: appConn, Ops: ops})
	runtime.ReadMemStats(&after)

	s.await(request, func() bool {
		got := s.server.read(appConn)
		if strings.Contains(got, `"error":{`) {
			s.t.Fatalf("%q is answered with %.300q", request, got)
		}
		count -= strings.Count(got, "MSG ")
		return count == 0
	})
	return int64(after.TotalAlloc - before.TotalAlloc)
}

func TestAccountInfoIsCurrentAfterABurst(t *testing.T) {
	for _, servers := range []int{1, 3} {
		s := newScene(t, servers, 0)
		info := pubLine(appConn, "$JS.API.INFO", "")
		s.exchange(appConn, strings.Repeat(info, pipelined), `"streams":4,`, pipelined)
		callAPI("STREAM.CREATE.T", `{"name":"T"}`)(s)
		s.exchange(appConn, strings.Repeat(info, pipelined), `"streams":5,`, pipelined)
	}
}

package integration

import (
	"runtime"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Decoding a list allocates once for each element, and indexing it several times. So allocations count the work on a configuration, in
// whichever package it is done. A step may decode the longest list, or build one light index of the subjects for a stream's first message.
const stepAllocationsMax = 3*jsapi.SubjectsMax + 1000

func allocations() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Mallocs
}

// boundedStep steps a server, and checks the work of that step.
func (c *cluster) boundedStep(r *rig, what string, inputs ...event.Input) {
	before := allocations()
	r.node.StepAll(inputs)
	if n := allocations() - before; n > stepAllocationsMax {
		c.t.Errorf("%.40q: a step of %s allocates %d times, want at most %d", what, r.config.ServerName, n, stepAllocationsMax)
	}
}

// boundedRound lets some time pass on each running server, and then delivers the frames between them. It returns those frames.
func (c *cluster) boundedRound(what string, nanos int64) []transit {
	for i, r := range c.rigs {
		if c.down[i] {
			continue
		}
		inputs := append(r.written, event.Input{Kind: event.Woke})
		for _, done := range r.node.Storage().Do(r.ops, nil) {
			inputs = append(inputs, event.Input{Kind: event.Done, Done: done})
		}
		r.written, r.ops = nil, nil
		r.now.Mono, r.now.Wall = r.now.Mono+nanos, r.now.Wall+nanos
		c.boundedStep(r, what, inputs...)
	}
	queue := c.queue
	c.queue = nil
	for _, q := range queue {
		if !c.down[q.from] && !c.down[q.to] {
			c.boundedStep(c.rigs[q.to], what, event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
		}
	}
	return queue
}

// sendInOneStep has client 1 of the first server send a request.
func (c *cluster) sendInOneStep(request string) {
	ops, _, err := c.rigs[0].parsers[1].Feed([]byte(request), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	c.boundedStep(c.rigs[0], request, event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
}

// askInSteps sends a request, and returns the answer at the step in which it arrives. It checks the work of each step of each server.
func (c *cluster) askInSteps(request string) string {
	c.sendInOneStep(request)
	for round := 0; c.rigs[0].out[1].Len() == 0 && round < 1000; round++ {
		c.boundedRound(request, 1e6)
	}
	return c.rigs[0].read(1)
}

// TestConfigurationsAtTheirBoundsAreCutIntoSlices also checks that a change is in effect when it is answered.
func TestConfigurationsAtTheirBoundsAreCutIntoSlices(t *testing.T) {
	gate.Only(t, "stores large configurations")

	for _, servers := range []int{1, 3} {
		c := &cluster{t: t, rigs: []*rig{newRig(t, nil)}}
		if servers > 1 {
			c = newCluster(t, servers)
		}
		c.rigs[0].open(1, `"headers":true,"no_responders":true`)
		c.rigs[0].send(1, "SUB in 1\r\n")
		stream := func(verb, name, more string) string {
			return apiCall("STREAM."+verb+"."+name, `{"name":"`+name+`","num_replicas":`+itoa(servers)+more+"}")
		}
		subjects := func(format string) string {
			return `,"retention":"workqueue","subjects":` + list(jsapi.SubjectsMax, format)
		}
		consumer := func(name, format string) string {
			return apiCall("CONSUMER.CREATE.S."+name,
				`{"stream_name":"S","config":{"durable_name":"`+name+`","ack_policy":"explicit","filter_subjects":`+list(jsapi.FiltersMax, format)+"}}")
		}
		publish := func(to string) string { return "PUB " + to + " in 0\r\n\r\n" }
		for _, q := range []struct{ request, want string }{
			{stream("CREATE", "S", subjects("a.%d.x.*")), `"created"`},
			{publish("a.4095.x.y"), `"seq":1`},
			{stream("CREATE", "T", `,"subjects":["a.4095.>"]`), "subjects overlap"},
			{stream("UPDATE", "S", subjects("b.%d.x.*")), `"b.4095.x.*"`},
			{publish("a.4095.x.y"), "NATS/1.0 503"},
			{publish("b.4095.x.y"), `"seq":2`},
			{stream("CREATE", "T", `,"subjects":["a.4095.>"]`), `"created"`},
			{stream("CREATE", "U", subjects("b.%d.*.z")), "subjects overlap"},
			{consumer("c", "a.%d.x.*"), `"num_pending":1`},
			{consumer("c", "c.%d.x.*"), `"num_pending":0`},
			{consumer("d", "b.%d.*.y"), `"num_pending":1`},
			{consumer("e", "b.%d.x.y"), "not unique"},
			{consumer("e", "*.x.%d.y"), `"num_pending":0`},
			{publish("b.0.x.y"), `"seq":3`},
			{apiCall("CONSUMER.INFO.S.d", ""), `"num_pending":2`},
			{apiCall("CONSUMER.LIST.S", ""), `"total":3`},
			{apiCall("STREAM.LIST", ""), `"total":2`},
		} {
			if got := c.askInSteps(q.request); !strings.Contains(got, q.want) {
				t.Fatalf("%d servers, %.70q: got %.300q, want %s", servers, q.request, got, q.want)
			}
		}
	}
}

// A server that restarts has told clients of the subjects before, so it must not capture them in slices.
func TestManySubjectsAreCapturedAtOnceAfterARestart(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	for i, verb := range []string{"CREATE", "UPDATE"} {
		r.send(1, apiCall("STREAM."+verb+".S", `{"name":"S","subjects":`+list(jsapi.SubjectsMax, verb+".%d")+"}"))
		r.awaitAnswer()
		r.restart()
		r.open(1, `"headers":true,"no_responders":true`)
		r.send(1, "SUB in 1\r\nPUB "+verb+".4095 in 0\r\n\r\n")
		if got, _ := r.awaitAnswer(); !strings.Contains(got, `"seq":`+itoa(i+1)) {
			t.Errorf("after %s: got %q", verb, got)
		}
	}
}

func TestMetadataKeysAroundTheirBound(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	for n, want := range []string{`"created"`, "can have at most"} {
		keys := strings.Trim(list(jsapi.ShortListMax+n, `k%d":"`), "[]")
		metadata := `"metadata":{"` + jsapi.MetadataServerVersion + `":"1",` + keys + "}"
		for _, request := range []string{
			apiCall("STREAM.CREATE.S", `{"name":"S",`+metadata+"}"),
			apiCall("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{`+metadata+"}}"),
		} {
			r.send(1, request)
			if got, _ := r.awaitAnswer(); !strings.Contains(got, want) {
				t.Errorf("%.30q with %d keys too many: %.200q", request, n, got)
			}
		}
	}
}

// Steps that are far apart, as on an overloaded server, must not cost the response.
func TestSlowCaptureIsStillAnswered(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true,"no_responders":true`)
	r.send(1, "SUB in 1\r\n")
	r.send(1, apiCall("STREAM.CREATE.S", `{"name":"S","subjects":`+list(jsapi.SubjectsMax, "a.%d.b.c")+"}"))
	for step := 0; !strings.Contains(r.out[1].String(), "MSG") && step < 100; step++ {
		r.now.Mono += 200e6
		r.node.Step(event.Input{Kind: event.Woke})
		r.settle()
	}
	if got := r.read(1); !strings.Contains(got, `"created"`) {
		t.Fatalf("got %.200q", got)
	}
	r.send(1, "PUB a.4095.b.c in 0\r\n\r\n")
	if got, _ := r.awaitAnswer(); !strings.Contains(got, `"seq":1`) {
		t.Errorf("got %q", got)
	}
}

// A new replica begins with the first configuration of its stream. Its server must not go back to the subjects of that.
func TestServerKeepsTheSubjectsWhileItsNewReplicaCatchesUp(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["old"]}`, `"created"`)
	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["new"]}`, `"created"`)
	c.mute = meta.FirstGroup
	c.request(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["new"],"num_replicas":3}`)
	for i := range c.rigs {
		c.expect(i, "new", "x", `"seq":`+itoa(i+1))
		c.expect(i, "old", "x", "NATS/1.0 503")
	}
}

// completesAppend reports whether frames have a Raft message of at least that size, or the last piece of one.
func completesAppend(frames []byte, size int) bool {
	for {
		var f peerwire.Frame
		frame, rest, err := peerwire.Split(frames)
		if err != nil || peerwire.Parse(frame, &f) != nil {
			return false
		}
		whole := f.Kind == peerwire.Raft && len(frame) >= size
		lastPiece := f.Kind == peerwire.Piece && f.Last && f.Token != 0 // 0 is the lane of forwarded requests
		if whole || lastPiece {
			return true
		}
		frames = rest
	}
}

func TestNewLeaderPreparesTheLargeConfigurationOfAnEarlierTerm(t *testing.T) {
	gate.Only(t, "builds a large state")

	subjects, filters := list(jsapi.SubjectsMax, "a.%d.x.*"), list(jsapi.FiltersMax, "s.%d.x.*")
	for _, q := range []struct{ request, info string }{
		{apiCall("STREAM.CREATE.T", `{"name":"T","num_replicas":3,"subjects":`+subjects+"}"), "STREAM.INFO.T"},
		{apiCall("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","filter_subjects":`+filters+"}}"), "CONSUMER.INFO.S.c"},
	} {
		c := newCluster(t, 3)
		c.create("S", 3)
		c.rigs[0].open(1, `"headers":true`)
		c.sendInOneStep(q.request)
		leader, completed := -1, map[int]int{}
		for round := 0; leader < 0 && round < 1000; round++ { // until both followers have the entry
			for _, sent := range c.boundedRound(q.request, 1e6) {
				if completesAppend(sent.frames, len(subjects)) {
					completed[sent.from]++
				}
				if completed[sent.from] == 2 {
					leader = sent.from
				}
			}
		}
		c.down[leader] = true
		for range 500 {
			c.boundedRound(q.request, 20e6)
		}
		c.expect((leader+1)%3, "$JS.API."+q.info, "", `"created"`)
	}
}

package node_test

import (
	"runtime"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/spec/ident"
)

// Decoding a list allocates once for each element, and indexing it several times. So allocations count the work on a configuration, in
// whichever package it is done. A step may decode the longest list, or build one light index of the subjects for a stream's first message.
const stepAllocationsMax = 3*jsapi.SubjectsMax + 1000

func allocations() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Mallocs
}

// askInSteps has client 1 of the first server send a request, and returns the answer at the step in which it arrives. It checks the work
// of each step of each server.
func (c *cluster) askInSteps(request string) string {
	c.t.Helper()
	step := func(r *rig, inputs ...event.Input) {
		before := allocations()
		r.node.StepAll(inputs)
		if n := allocations() - before; n > stepAllocationsMax {
			c.t.Errorf("%.40q: a step of %s allocates %d times, want at most %d", request, r.config.ServerName, n, stepAllocationsMax)
		}
	}
	asked := c.rigs[0]
	ops, _, err := asked.parsers[1].Feed([]byte(request), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	step(asked, event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
	for round := 0; asked.out[1].Len() == 0 && round < 1000; round++ {
		for _, r := range c.rigs {
			inputs := append(r.written, event.Input{Kind: event.Woke})
			for _, done := range r.node.Storage().Do(r.ops, nil) {
				inputs = append(inputs, event.Input{Kind: event.Done, Done: done})
			}
			r.written, r.ops = nil, nil
			r.now.Mono, r.now.Wall = r.now.Mono+1e6, r.now.Wall+1e6
			step(r, inputs...)
		}
		queue := c.queue
		c.queue = nil
		for _, q := range queue {
			step(c.rigs[q.to], event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
		}
	}
	return asked.read(1)
}

// TestConfigurationsAtTheirBoundsAreCutIntoSlices also checks that a change is in effect when it is answered.
func TestConfigurationsAtTheirBoundsAreCutIntoSlices(t *testing.T) {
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

// Package outsiders has the scenarios of servers that are connected to a cluster without being its members: foreign and removed ones
// (foreign.go), those that a rescue has given up (rescue.go), and a seed that has lost its disk (emptyseed.go).
//
// Every member takes writes and has all that was acknowledged, and an outsider sends its clients away.
package outsiders

import (
	"encoding/json"
	"fmt"
	"time"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// noticeTime is what a server gets to connect and to learn where it stands. An outsider may serve clients until then, because it
// cannot know of a cluster that it has not reached.
const noticeTime = 5 * time.Second

// run is one cluster and what its clients were promised.
type run struct {
	*sites.Pair
	site *sites.Site
	rand *keyed.Rand

	sent  int
	acked []message
}

// message is an acknowledged publish. Each stream has its name as its subject.
type message struct {
	Stream  string
	Seq     uint64
	payload string
}

// play runs a story on a cluster of its own, whose servers are tagged with their names.
func play(e *scenario.Env, servers, spares int, story func(*run)) scenario.Running {
	return playOn(e, world.SiteConfig{Servers: servers, Spares: spares}, story)
}

// playOn is play for a cluster of any shape.
func playOn(e *scenario.Env, site world.SiteConfig, story func(*run)) scenario.Running {
	site.Name = "n"
	site.Configure = func(_ int, c *engine.Config) { c.Cluster.Tags = []string{c.ServerName} }
	pair := sites.StartLone(e.World, site).For(e)
	story(&run{Pair: pair, site: pair.Hub, rand: e.World.Key().Rand(e.Name)})
	return pair.Report()
}

func name(server int) string { return fmt.Sprintf("n-%d", server+1) }

// create makes a stream through a server, anywhere but on the servers to avoid.
func (r *run) create(through int, stream string, replicas int, avoid ...int) {
	config := jsapi.StreamConfig{Name: stream, Replicas: replicas, Storage: jsapi.FileStorage}
	if len(avoid) > 0 {
		config.Placement = &jsapi.Placement{}
	}
	for _, server := range avoid {
		config.Placement.Tags = append(config.Placement.Tags, "!"+name(server))
	}
	r.site.Connect(through).API("$JS.API.STREAM.CREATE."+stream, string(jsapi.AppendJSON(nil, &config)), nil)
}

// remove takes a server out of the cluster.
func (r *run) remove(through, server int) {
	r.site.ConnectAs(through, world.SystemUser).API("$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":%q}`, name(server)), nil)
}

// publish has a message acknowledged through each of the servers.
func (r *run) publish(stream string, through ...int) {
	for _, server := range through {
		r.sent++
		m := message{payload: fmt.Sprintf("message %d through %s", r.sent, name(server))}
		r.site.Connect(server).API(stream, m.payload, &m)
		r.acked = append(r.acked, m)
	}
}

// endure publishes to ORDERS for some seconds of random faults, if the run has any. The operator acts only between such times.
func (r *run) endure(through ...int) {
	if !r.HasFaults() {
		return
	}
	r.UnderFaults(func() {
		for end := r.Now() + 4*time.Second; r.Now() < end && !r.Failed(); r.Sleep(time.Second / 2) {
			r.publish("ORDERS", keyed.Pick(r.rand, through...))
		}
	})
}

// readBack checks that each of the servers has every acknowledged message under its sequence.
func (r *run) readBack(through ...int) {
	for _, server := range through {
		c := r.site.Connect(server)
		for _, m := range r.acked {
			c.API("$JS.API.STREAM.INFO."+m.Stream, "", nil) // waits for a leader
			answer := c.Request("$JS.API.STREAM.MSG.GET."+m.Stream, fmt.Appendf(nil, `{"seq":%d}`, m.Seq), noticeTime)

			var got struct{ Message struct{ Data []byte } }
			if answer == nil || json.Unmarshal(answer.Payload, &got) != nil || string(got.Message.Data) != m.payload {
				r.Fail("lost-message", "%q was acknowledged as %d of %s, and %s answers %s", m.payload, m.Seq, m.Stream, name(server), answer)
			}
		}
	}
}

// expectOutside checks that a server has closed the connection of an earlier client, unless that is nil, and takes no new one.
func (r *run) expectOutside(server int, earlier *sites.Client) {
	if earlier != nil && !earlier.Closed() || !r.site.TurnsAway(server) {
		r.Fail("outsider-serves", "%s is no member of its cluster, and still takes clients", name(server))
	}
}

// reinstall lets a server join with an empty disk.
func (r *run) reinstall(server int) {
	r.site.Reinstall(server)
	r.site.SwitchOn(server, true)
}

// Package volumes is the scenario of volumes that come back: from snapshots, late, cloned or swapped. It also replaces them by empty ones,
// and lets a stream outgrow one.
//
// Whatever an intact or newer volume holds is served or set aside, and the cluster becomes healthy without an operator.
//
// A second scenario, in wrongstate.go, asks the same of a replica whose state has gone wrong in memory.
package volumes

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"weir/node"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario's entry in the table.
var Row = scenario.Row{
	Name: "volumes", PerMille: 21, Nodes: 3, Alone: true, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 5 * time.Second, Progress: []string{sites.NoProgress}},
	Draw:        func(d *scenario.Draw) { d.Values["story"] = int64(d.Plan.Seed % uint64(len(stories))) },
}

var stories = []func(*run){
	(*run).restoreOne, (*run).restoreTwo, (*run).restoreAll, (*run).restoreBehindTheBackOfOne, (*run).restoreUnreplicated,
	(*run).mountLate, (*run).cloneAndSwap, (*run).rollOut, (*run).returnLate, (*run).returnLateToOldVolumes, (*run).outgrowVolume,
}

// run is one cluster and what its clients were promised.
type run struct {
	*sites.Pair
	site *sites.Site
	rand *keyed.Rand
	// a, b and c are the servers in a random order.
	a, b, c int

	segmentBytes int // of the log; 0: the default of a site

	untagged  bool // servers start without the tag "ssd"
	shortLogs bool // servers start with settings under which a follower soon needs a snapshot
	sent      int
	acked     []message
}

// message is an acknowledged publish. Each stream has its name as its subject.
type message struct {
	Stream  string
	Seq     uint64
	payload string
}

func start(e *scenario.Env) scenario.Running {
	story := int(e.Values["story"])
	r := &run{}
	if outgrows := story == len(stories)-1; outgrows {
		r.segmentBytes = smallSegmentBytes
	}
	r.startCluster(e)
	stories[story](r)
	return r.Report()
}

func (r *run) startCluster(e *scenario.Env) {
	r.rand = e.World.Key().Rand(e.Name)
	r.a = r.rand.Below(3)
	r.b = (r.a + r.rand.Between(1, 2)) % 3
	r.c = 3 - r.a - r.b

	checkpointBytes := keyed.Pick(r.rand, 0, 256)
	r.Pair = sites.StartLone(e.World, world.SiteConfig{Name: "n", Servers: 3, SegmentBytes: r.segmentBytes, Configure: func(_ int, c *engine.Config) {
		c.JetStream.CheckpointBytes = checkpointBytes
		if r.shortLogs {
			c.JetStream.CheckpointBytes, c.Cluster.LogTailBytes = 256, 1
		}
		c.Cluster.Tags = []string{c.ServerName}
		if !r.untagged {
			c.Cluster.Tags = append(c.Cluster.Tags, "ssd")
		}
	}}).For(e)
	r.site = r.Hub
	r.awaitHealth()
}

func name(server int) string { return fmt.Sprintf("n-%d", server+1) }

// put creates or updates a stream, on servers with the tags.
func (r *run) put(verb, stream string, replicas int, tags ...string) {
	placement := ""
	if len(tags) > 0 {
		placement = fmt.Sprintf(`,"placement":{"tags":[%q]}`, tags[0])
	}
	r.site.Connect(r.b).API("$JS.API.STREAM."+verb+"."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":%d%s}`, stream, replicas, placement), nil)
	r.Sleep(time.Second)
}

// publish has a few messages acknowledged by each stream.
func (r *run) publish(streams ...string) {
	c := r.site.Connect(r.b)
	for _, stream := range streams {
		for range r.rand.Between(2, 8) {
			r.sent++
			m := message{payload: fmt.Sprint("message ", r.sent)}
			c.API(stream, m.payload, &m)
			r.acked = append(r.acked, m)
		}
	}
	r.Sleep(time.Second / 4)
}

// takeSince returns the messages after the first n, which the cluster no longer owes.
func (r *run) takeSince(n int) []message {
	later := slices.Clone(r.acked[n:])
	r.acked = r.acked[:n]
	return later
}

// switchOn starts servers, up to a second apart.
func (r *run) switchOn(servers ...int) {
	for _, server := range servers {
		r.Sleep(time.Duration(r.rand.LogBetween(1, 1000)) * time.Millisecond)
		r.site.SwitchOn(server, true)
	}
}

func (r *run) healthy(server int, limit time.Duration) bool {
	for end := r.Now() + limit; r.Now() < end && !r.Failed(); r.Sleep(time.Second / 4) {
		if r.site.Monitor(server, "/healthz").Status == 200 {
			return true
		}
	}
	return false
}

func (r *run) awaitHealth() {
	for server := range 3 {
		if !r.healthy(server, 20*time.Second) {
			r.Fail("never-healthy", "%s says %s", name(server), r.site.Monitor(server, "/healthz").Body)
		}
	}
}

// missing returns those of the messages that a server does not serve under their sequences.
func (r *run) missing(server int, messages []message) []message {
	c := r.site.Connect(server)
	return slices.DeleteFunc(slices.Clone(messages), func(m message) bool {
		answer := c.Request("$JS.API.STREAM.MSG.GET."+m.Stream, fmt.Appendf(nil, `{"seq":%d}`, m.Seq), 5*time.Second)
		var got struct{ Message struct{ Data []byte } }
		return answer != nil && json.Unmarshal(answer.Payload, &got) == nil && string(got.Message.Data) == m.payload
	})
}

// judge expects a healthy cluster whose streams take further messages, and have all that they owe.
func (r *run) judge(streams ...string) {
	r.UnderFaults(func() { r.Sleep(3 * time.Second) })
	r.awaitHealth()
	if r.HasFaults() {
		// While a fault kept the newest copy away, old volumes may have gone on without it.
		if unserved := r.missing(r.a, r.acked); len(unserved) > 0 {
			r.expectAside(unserved, r.a, r.b, r.c)
			r.Fail(sites.NoProgress, "%d acknowledged messages are set aside instead of served", len(unserved))
		}
	}

	r.publish(streams...)
	if lost := r.missing(r.a, r.acked); len(lost) > 0 {
		r.Fail("lost", "%d of %d acknowledged messages are gone, first %+v", len(lost), len(r.acked), lost[0])
	}
	r.awaitHealth()
}

// expectAside opens all that the servers have set aside, and expects the messages there. It ends the cluster.
func (r *run) expectAside(messages []message, servers ...int) {
	for other := range 3 {
		r.site.SwitchOff(other)
	}
	for _, server := range servers {
		messages = r.missingAside(server, messages)
	}
	if len(messages) > 0 {
		r.Fail("lost", "the servers %v had the last copy of %d messages and have not set them aside, first %+v", scenario.ServerNumbers(servers), len(messages), messages[0])
	}
}

// missingAside returns those of the messages that a server, which is down, has not set aside.
func (r *run) missingAside(server int, messages []message) []message {
	for _, dir := range r.site.SetAside(server) {
		r.site.Configure(func(_ int, c *node.Config) { c.Dir = dir })
		r.site.SwitchOn(server, false)
		r.Sleep(time.Second)
		if r.site.Up() == 0 {
			r.Fail("lost", "no server starts on %s", dir)
			break
		}
		messages = r.missing(server, messages)
		r.site.SwitchOff(server)
	}
	return messages
}

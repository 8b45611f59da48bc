// Package zonemoves is the scenario of a cluster in three zones whose operator keeps moving the replicas of a stream within their zones,
// while a client publishes. Each such move passes through a joint configuration. So does the catalog when the cluster grows, and it is left
// with standbys if one zone has too many servers.
//
// No acknowledged message is lost, every move ends, and the stream goes on accepting messages if a whole zone fails during a move. Random
// faults excuse none of this, because progress is checked only after the servers have recovered from them.
package zonemoves

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/replica"
	"weir/sim/internal/invariant"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
	"weir/spec/ident"
)

// Row is the scenario's entry in the table.
var Row = scenario.Row{
	Name: "zone-moves", PerMille: 28, Nodes: founders, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{Span: faultSpan},
}

// layouts have the zone of each server. The first three found the cluster, and random faults prefer them.
var layouts = []string{"aabc", "abca", "aaabc", "abcaa", "abcab", "aabbc"}

const (
	founders = 3
	stream   = "MOVING"
)

const (
	// faultSpan is how long the stream is moved around. The faults of the first growthSpan may strike the growing cluster instead.
	faultSpan  = 10 * time.Second
	growthSpan = 3 * time.Second
	// publishEvery is the pace of the client, and askEvery that of an operator whose request has had no effect.
	publishEvery = 50 * time.Millisecond
	askEvery     = time.Second / 2
	// outageMax is how long the stream may refuse messages after a zone has failed.
	outageMax = 15 * time.Second
	// zoneLosses is how many moves meet the failure of a zone.
	zoneLosses = 2
)

func draw(d *scenario.Draw) {
	d.Values["layout"] = int64(d.Rand.Below(len(layouts)))
	d.Values["round_trip_ms"] = int64(d.Rand.LogBetween(1, 60))
	d.Values["stay_joint"] = keyed.Pick[int64](d.Rand, 0, 1, 1, 1)
	d.Values["grows_under_faults"] = int64(d.Rand.Below(2))
}

// run is one cluster and what its client was promised.
type run struct {
	*sites.Pair
	site   *sites.Site
	rand   *keyed.Rand
	layout string

	app, operator *sites.Client
	published     int
	receipts      []receipt
}

// receipt is an acknowledged message.
type receipt struct {
	seq     uint64
	payload string
}

func start(e *scenario.Env) scenario.Running {
	r := &run{rand: e.World.Key().Rand("zone moves"), layout: layouts[uint64(e.Values["layout"])%uint64(len(layouts))]}
	config := world.SiteConfig{Name: "n", Servers: founders, Spares: len(r.layout) - founders, Configure: r.configure}
	if e.Values["stay_joint"] != 0 {
		config.Buggify = []string{"stay-joint"}
	}
	r.Pair = sites.StartLone(e.World, config).For(e)
	r.site = r.Hub

	r.grow(time.Duration(e.Values["round_trip_ms"])*time.Millisecond, e.Values["grows_under_faults"] != 0)
	r.connect(r.rand.Below(len(r.layout)))
	r.app.API("$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"num_replicas":3}`, stream), nil)
	if r.Failed() {
		return r.Report()
	}

	r.UnderFaults(r.keepMoving)
	for range zoneLosses {
		r.expectPlacement()
		r.loseZoneDuringMove()
	}
	r.expectPlacement()
	r.expectMessages()
	return r.Report()
}

func (r *run) configure(server int, c *engine.Config) {
	c.Cluster.Tags = []string{"az:" + string(r.layout[server])}
	c.JetStream.UniqueTag = "az:"
}

func (r *run) connect(server int) {
	r.app = r.site.Connect(server)
	r.operator = r.site.ConnectAs(server, world.SystemUser)
}

// grow starts the servers that are no founders, and waits until the votes of the catalog follow the zones.
func (r *run) grow(roundTrip time.Duration, underFaults bool) {
	r.Expect("the bootstrap", r.site.Invariants.Founded)
	for server, zone := range r.layout {
		for other, otherZone := range r.layout {
			if zone != otherZone {
				r.site.Route(server, other).Reshape(network.Shape{Delay: roundTrip / 2})
			}
		}
	}
	for server := founders; server < len(r.layout); server++ {
		r.site.SwitchOn(server, true)
	}
	if underFaults {
		r.UnderFaults(func() { r.Sleep(growthSpan) })
	}

	r.Expect("a catalog that survives the loss of any zone", func() bool {
		members := r.site.Invariants.Members(invariant.CatalogGroup)
		unsettled := replica.Joint(members) || slices.ContainsFunc(members, func(m replica.Member) bool { return m.Joining() })
		return len(members) == len(r.layout) && !unsettled && r.survivesAnyZone(members)
	})
}

// survivesAnyZone reports whether each zone has fewer than half of the voters.
func (r *run) survivesAnyZone(members []replica.Member) bool {
	zones := r.zonesOfVoters(members)
	return !slices.ContainsFunc([]string{"a", "b", "c"}, func(zone string) bool { return 2*strings.Count(zones, zone) >= len(zones) })
}

// zonesOfVoters has a letter for each voter.
func (r *run) zonesOfVoters(members []replica.Member) (zones string) {
	for _, m := range members {
		if server := r.indexOf(m.Server); !m.Learner && server >= 0 {
			zones += string(r.layout[server])
		}
	}
	return zones
}

// indexOf returns the number of a server, or -1 if no running catalog knows the server.
func (r *run) indexOf(id ident.Server) int {
	catalog := r.site.Invariants.NewestCatalog()
	if catalog == nil || catalog.Server(id) == nil {
		return -1
	}
	for server := range r.layout {
		if r.site.World.Name(server) == catalog.Server(id).Name {
			return server
		}
	}
	return -1
}

// settled returns the stream's entry in the catalog, or nil while the stream is moving or no catalog runs.
func (r *run) settled() *meta.Stream {
	if catalog := r.site.Invariants.NewestCatalog(); catalog != nil {
		if entry := catalog.Stream("$G", stream); entry != nil && entry.IsConverged() {
			return entry
		}
	}
	return nil
}

// move asks for the move of a replica whose zone has another server, and returns that zone.
func (r *run) move(entry *meta.Stream) (zone byte) {
	var movable []int
	for _, held := range entry.Replicas {
		if server := r.indexOf(held.Server); strings.Count(r.layout, string(r.layout[server])) > 1 {
			movable = append(movable, server)
		}
	}
	server := keyed.Pick(r.rand, movable...)
	request := fmt.Appendf(nil, `{"server":%q}`, r.site.World.Name(server))
	r.operator.RequestAsync("$JS.API.ACCOUNT.STREAM.MOVE.$G."+stream, request, func(*sites.Message) {})
	return r.layout[server]
}

// publish sends a message, and keeps its receipt if one comes.
func (r *run) publish() {
	r.published++
	payload := strconv.Itoa(r.published)
	r.app.RequestAsync(stream, []byte(payload), func(m *sites.Message) {
		var ack struct{ Seq uint64 }
		if m.Succeeded() && json.Unmarshal(m.Payload, &ack) == nil {
			r.receipts = append(r.receipts, receipt{ack.Seq, payload})
		}
	})
}

// publishUntil publishes until done returns true, and reports whether that came within the limit.
func (r *run) publishUntil(limit time.Duration, done func() bool) bool {
	for end := r.Now() + limit; r.Now() < end && !r.Failed(); {
		r.publish()
		if r.Await(publishEvery, done) {
			return true
		}
	}
	return false
}

// keepMoving begins a move whenever the previous one has ended.
func (r *run) keepMoving() {
	for end := r.Now() + faultSpan; r.Now() < end && !r.Failed(); {
		if entry := r.settled(); entry != nil {
			r.move(entry)
		}
		r.publishUntil(askEvery, func() bool { return false })
	}
}

// loseZoneDuringMove switches a zone off after the new replica has got its vote, and expects the other zones to accept messages.
func (r *run) loseZoneDuringMove() {
	if r.Failed() {
		return
	}
	entry := r.settled()
	lost := keyed.Pick(r.rand, r.move(entry), r.layout[r.rand.Below(len(r.layout))])
	newVoter := func(m replica.Member) bool {
		return !m.Learner && !slices.ContainsFunc(entry.Replicas, func(old meta.Replica) bool { return old.ID == m.ID })
	}
	if !r.publishUntil(outageMax, func() bool { return slices.ContainsFunc(r.site.Invariants.Members(entry.Group), newVoter) }) {
		r.Fail(sites.NoProgress, "no new replica has a vote %v after a move was requested", outageMax)
		return
	}
	r.publishUntil(time.Duration(keyed.Pick(r.rand, 0, r.rand.LogBetween(1, 500)))*time.Millisecond, func() bool { return false })

	var down, up []int
	for server := range r.layout {
		if r.layout[server] == lost {
			r.site.SwitchOff(server)
			down = append(down, server)
		} else {
			up = append(up, server)
		}
	}
	r.connect(keyed.Pick(r.rand, up...))

	// An answer to an earlier message may still be on its way, and proves nothing.
	before := r.published
	accepts := func() bool {
		if len(r.receipts) == 0 {
			return false
		}
		newest, _ := strconv.Atoi(r.receipts[len(r.receipts)-1].payload)
		return newest > before
	}
	if !r.publishUntil(outageMax, accepts) {
		r.Fail("zone-loss-stops-stream", "the stream has accepted nothing for %v since the zone %c of %s failed during a move", outageMax, lost, r.layout)
	}
	for _, server := range down {
		r.site.SwitchOn(server, true)
	}
}

// expectPlacement waits until all servers are back and the last move has ended. The stream must then have a voter in each zone.
func (r *run) expectPlacement() {
	r.Expect("the end of the move", func() bool {
		for server := range r.layout {
			if r.site.Invariants.CatalogLags(server) {
				return false
			}
		}
		entry := r.settled()
		return entry != nil && r.site.Invariants.ServiceOf(entry.Group).Complete
	})
	if r.Failed() {
		return
	}
	if members := r.site.Invariants.Members(r.settled().Group); len(members) != 3 || !r.survivesAnyZone(members) {
		r.Fail("misplaced", "after a move, the stream has %d members, and voters in the zones %s", len(members), r.zonesOfVoters(members))
	}
}

// expectMessages reads back what was acknowledged.
func (r *run) expectMessages() {
	for _, want := range r.receipts {
		var got struct{ Message struct{ Data []byte } }
		r.app.API("$JS.API.STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%d}`, want.seq), &got)
		if string(got.Message.Data) != want.payload {
			r.Fail("acknowledged-lost", "message %d is %q, but %q was acknowledged with that sequence", want.seq, got.Message.Data, want.payload)
		}
	}
}

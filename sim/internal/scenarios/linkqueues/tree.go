package linkqueues

import (
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// names are those of the sites. The first is the root of the tree.
var names = []string{"hub", "north", "south", "west"}

// shapes are the trees. Each gives, for every site but the root, the index of the site that it dials.
var shapes = [][]int{
	{0},       // a hub and a leaf node
	{0, 0},    // two leaf nodes
	{0, 1, 2}, // a chain of three hops
	{0, 1, 1}, // two leaf nodes below a regional hub
}

// clustersMax keeps a run cheap.
const clustersMax = 2

// place is a site and its position in the tree.
type place struct {
	*sites.Site
	// uplink is nil at the root.
	uplink     *link
	hasDevices bool
	// droppedBefore is what the site had reported as dropped when the round began, and droppedSince what it has added by the end.
	droppedBefore, droppedSince int

	client *sites.Client
}

// link is all connections between a site and the site that it dials.
type link struct {
	run       *run
	hub, leaf *place
	uplinks   []*world.Uplink
	delay     time.Duration
	// withholding is the end whose secrets a rule of the link keeps from crossing, or nil.
	withholding *place
	// outages are the times in which the link was cut. Only the last may still go on.
	outages []outage
}

// outage is a time in which neither end of a link has a connection. until is forever while it goes on.
type outage struct{ from, until time.Duration }

const forever = time.Duration(1<<63 - 1)

// hop is the crossing of a link in one direction.
type hop struct {
	*link
	from *place
}

// startSites starts the sites, and waits for their links.
func (r *run) startSites(e *scenario.Env, shape []int) {
	checkpointBytes := keyed.Pick(r.rand, 0, 4096)
	configure := func(_ int, c *engine.Config) {
		c.MQTT.MaxQueued, c.JetStream.CheckpointBytes = r.maxQueued, checkpointBytes
		c.LeafNodes.Isolate = r.isolates
	}
	clusters := 0
	config := func(name string) world.SiteConfig {
		c := world.SiteConfig{Name: name, Servers: 1, Configure: configure}
		if clusters < clustersMax && r.rand.Chance(100+500/len(shape)) {
			c.Servers = 3
			clusters++
		}
		return c
	}

	r.Pair = sites.StartLone(e.World, config(names[0])).For(e)
	r.places = []*place{{Site: r.Hub}}
	for i, hub := range shape {
		l := &link{run: r, hub: r.places[hub], delay: time.Duration(r.rand.LogBetween(1, 100)) * time.Millisecond}
		l.leaf = &place{uplink: l}
		l.leaf.Site, l.uplinks = r.AddLeaf(l.hub.Site, config(names[i+1]), network.Shape{Delay: l.delay})
		l.drawRule()
		r.places, r.links = append(r.places, l.leaf), append(r.links, l)
	}

	r.Expect("the links", func() bool { return !slices.ContainsFunc(r.links, (*link).lacksConnection) })
	r.Sleep(quietTime)
}

func (l *link) drawRule() {
	l.withholding = keyed.Pick(l.run.rand, nil, l.hub, l.leaf)
	for _, u := range l.uplinks {
		switch denied := []string{"*.*." + secrets}; l.withholding {
		case l.hub:
			u.DenyImports = denied
		case l.leaf:
			u.DenyExports = denied
		}
	}
}

func (l *link) otherEnd(p *place) *place {
	if p == l.hub {
		return l.leaf
	}
	return l.hub
}

func (l *link) lacksConnection() bool {
	return slices.ContainsFunc(l.uplinks, func(u *world.Uplink) bool { return !u.Connected() })
}

// cut ends all connections at both ends, with the loss of what is under way, and lets no new one be made.
func (l *link) cut() {
	for _, u := range l.uplinks {
		l.silence(true, u.Up, u.Down)
		u.Reset()
		u.ResetAtHub()
	}
	if !l.isCut() {
		l.outages = append(l.outages, outage{from: l.run.Now(), until: forever})
	}
}

func (l *link) isCut() bool {
	return len(l.outages) > 0 && l.outages[len(l.outages)-1].until == forever
}

// fallSilent holds back one direction or both, which the servers notice late or never. In a leaf cluster, it may spare some servers.
func (l *link) fallSilent() {
	r := l.run.rand
	for _, u := range l.uplinks[:keyed.Pick(r, 1, len(l.uplinks), len(l.uplinks))] {
		l.silence(true, keyed.Pick(r, u.Up, u.Down, slices.Concat(u.Up, u.Down)))
	}
}

// heal lets everything pass again. A connection that was silent may go on, or may have been given up by either end.
func (l *link) heal() {
	for _, u := range l.uplinks {
		wasSilent := u.Up[0].Shape().Silent || u.Down[0].Shape().Silent
		if wasSilent && l.run.rand.Chance(400) {
			u.Reset()
		}
		if wasSilent && l.run.rand.Chance(400) {
			u.ResetAtHub()
		}
		l.silence(false, u.Up, u.Down)
	}
	if l.isCut() {
		l.outages[len(l.outages)-1].until = l.run.Now()
	}
}

func (l *link) silence(silent bool, lines ...[]*network.Line) {
	for _, line := range slices.Concat(lines...) {
		line.Reshape(network.Shape{Delay: l.delay, Silent: silent})
	}
}

// isBelow reports whether a site is another one, or reaches it by the links that are dialed upwards.
func (p *place) isBelow(other *place) bool {
	return p == other || p.uplink != nil && p.uplink.hub.isBelow(other)
}

// pathTo returns the hops from one site to another.
func (p *place) pathTo(to *place) []hop {
	switch {
	case p == to:
		return nil
	case to.isBelow(p):
		return append(p.pathTo(to.uplink.hub), hop{to.uplink, to.uplink.hub})
	default:
		return append([]hop{{p.uplink, p}}, p.uplink.hub.pathTo(to)...)
	}
}

// isBeside reports whether the path to another site leads up to a hub and down again.
func (p *place) isBeside(other *place) bool { return !p.isBelow(other) && !other.isBelow(p) }

// sitesTo returns the sites on the path to another one, with both ends.
func (p *place) sitesTo(to *place) []*place {
	passed := []*place{to}
	for _, h := range p.pathTo(to) {
		passed = append(passed, h.from)
	}
	return passed
}

// disturbedSince reports whether a fault has touched the site's own servers or routes at or after a time. Faults of links do not count.
func (p *place) disturbedSince(at time.Duration) bool {
	return p.Disturbance(1<<p.Machines()-1, int64(at)) != ""
}

// admin returns a NATS client of the site, whose first server must be running.
func (p *place) admin() *sites.Client {
	if p.client == nil || p.client.Interrupted() {
		p.client = p.Connect(0)
	}
	return p.client
}

// dropped returns how many messages the site reports as dropped from its sessions and from the queues of its links.
func (p *place) dropped() (messages int) {
	var list jsapi.MQTTSessionsResponse
	p.admin().API("$JS.API.MQTT.SESSION.LIST", "", &list)
	for _, s := range list.Sessions {
		messages += int(s.Dropped)
	}
	return messages
}

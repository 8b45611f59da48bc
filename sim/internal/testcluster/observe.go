package testcluster

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/sim/internal/evidence"
	"weir/spec/ident"
)

// Observe implements weirtest.Observe.
func Observe(w evidence.Witness) Option {
	return func(o *Options) {
		o.observer = &observer{Witness: w, groups: map[groupKey]*observedGroup{}, lives: map[*server]*observedLife{}, down: map[partKey]bool{}}
	}
}

// observer turns what each replica applies, and applies again after a restart, into events that come once. The loop owns it.
type observer struct {
	evidence.Witness
	groups map[groupKey]*observedGroup
	lives  map[*server]*observedLife
	down   map[partKey]bool
}

type groupKey struct {
	cluster *Cluster
	group   ident.Group
}

type partKey struct {
	cluster *Cluster
	part    evidence.Part
}

// observedGroup is how far the witness knows a stream. created tells the stream from a later one that has got the same group.
type observedGroup struct {
	stream  evidence.Stream
	created int64
	index   uint64
	// furthest is the highest index that any replica has applied. Unlike index, it does not go back when a single server restarts.
	furthest uint64
	newest   storeMark
	dropped  map[string]uint64
	// hidden has what a successor has stored, until it takes the place of its stream. It is nil for any other stream.
	hidden map[uint64]effect.Effect
}

// observedLife is the state of a server from its start to its end.
type observedLife struct {
	// applied waits for the end of the step, because a server that is starting cannot name its streams yet.
	applied []appliedEntry
	peers   map[ident.Server]bool
	limits  map[string]uint64
}

type appliedEntry struct {
	group   ident.Group
	index   uint64
	effects []effect.Effect
}

func (c *Cluster) observer() *observer { return c.hub().options.observer }

func (c *Cluster) siteName() string { return cmp.Or(c.options.siteName, hubPlace) }

func (o *observer) lifeOf(s *server) *observedLife {
	if o.lives[s] == nil {
		o.lives[s] = &observedLife{peers: map[ident.Server]bool{}, limits: map[string]uint64{}}
	}
	return o.lives[s]
}

var observedEffects = []effect.Kind{effect.Store, effect.Forget, effect.ForgetSet, effect.MaxDeliveries, effect.MQTTDropped}

// observeEntry is the engine's Config.Observe.
func (s *server) observeEntry(group ident.Group, index uint64, digest func() uint64, effects []effect.Effect) {
	s.noteStored(group, index, digest, effects)
	o := s.c.observer()
	if o == nil {
		return
	}
	entry := appliedEntry{group: group, index: index}
	for _, f := range effects {
		if slices.Contains(observedEffects, f.Kind) {
			f.Subject, f.Header, f.Payload = bytes.Clone(f.Subject), bytes.Clone(f.Header), bytes.Clone(f.Payload)
			entry.effects = append(entry.effects, f)
		}
	}
	life := o.lifeOf(s)
	life.applied = append(life.applied, entry)
}

// observeStep follows a step of the server with these inputs.
func (s *server) observeStep(inputs []event.Input) {
	o := s.c.observer()
	if o == nil {
		return
	}
	life := o.lifeOf(s)
	for i := range inputs {
		switch in := &inputs[i]; in.Kind {
		case event.PeerUp:
			life.peers[in.Peer] = true
		case event.PeerDown:
			delete(life.peers, in.Peer)
		default:
		}
	}
	if len(life.applied) > 0 {
		s.node.Engine().EachReplica(func(group ident.Group, r *replica.Replica) {
			for _, entry := range life.applied {
				if m, isStream := r.Machine().(*stream.Machine); isStream && entry.group == group && m.Name() != "" {
					o.report(s.c, m, entry)
				}
			}
		})
		life.applied = nil
	}
	o.checkConnections(s.c)
}

func (o *observer) report(c *Cluster, m *stream.Machine, entry appliedEntry) {
	key := groupKey{c, entry.group}
	g := o.groups[key]
	if g == nil || g.created != m.Created() {
		g = &observedGroup{stream: evidence.Stream{Site: c.siteName(), Account: m.Account(), Name: m.Name()}, created: m.Created()}
		o.groups[key], g.dropped = g, map[string]uint64{}
		if m.Config().IsSuccessor() {
			g.hidden = map[uint64]effect.Effect{}
		} else {
			o.Created(g.stream)
		}
	}
	// A single server can use an index again, for a stream that it does not sync. Removals that it merely repeats do no harm.
	if entry.index <= g.index && len(c.servers) > 1 {
		return
	}
	if entry.index <= g.index && m.Config().Storage == jsapi.MemoryStorage {
		g.newest = storeMark{}
	}
	// A mirror that has started over stores messages under their former sequences and timestamps, so only the index shows that it is new.
	newCopy := entry.index > g.furthest && m.Config().Mirror != nil
	g.index, g.furthest = entry.index, max(g.furthest, entry.index)

	for _, f := range entry.effects {
		if f.Kind != effect.Store {
			continue
		}
		if mark := (storeMark{f.Time, f.Seq}); f.Seq > g.newest.seq || mark.after(g.newest) || len(c.servers) > 1 {
			g.newest = mark
		} else if !newCopy {
			continue
		}
		if g.hidden != nil {
			g.hidden[f.Seq] = f
		} else {
			o.Stored(g.stream, f.Seq, time.Unix(0, f.Time), string(f.Subject), f.Header, f.Payload)
		}
	}
	if g.hidden != nil && !m.Config().Restoring() {
		o.reportExchange(g)
	}
	for _, f := range entry.effects {
		if queue := f.Name + string(f.Payload); f.Kind == effect.MQTTDropped && f.Seq > g.dropped[queue] {
			g.dropped[queue] = f.Seq
			o.Dropped(g.stream, f.Name, f.Reason, int(f.Count), queuesOf(m))
		} else if f.Kind == effect.MaxDeliveries {
			o.GaveUp(g.stream, f.Seq)
		}
	}
	for _, f := range entry.effects {
		if f.Kind == effect.Forget {
			o.Removed(g.stream, f.Seq, f.LastSeq, nil)
		} else if f.Kind == effect.ForgetSet {
			o.Removed(g.stream, 0, math.MaxUint64, f.Seqs)
		}
	}
}

// reportExchange tells the witness that a stream has what its successor has stored, and nothing else.
func (o *observer) reportExchange(g *observedGroup) {
	var last uint64
	for _, seq := range slices.Sorted(maps.Keys(g.hidden)) {
		if seq > last+1 {
			o.Removed(g.stream, last+1, seq-1, nil)
		}
		f := g.hidden[seq]
		o.Stored(g.stream, seq, time.Unix(0, f.Time), string(f.Subject), f.Header, f.Payload)
		last = seq
	}
	o.Removed(g.stream, last+1, math.MaxUint64, nil)
	g.hidden = nil
}

// queuesOf returns the queues in the stream of the MQTT sessions.
func queuesOf(m *stream.Machine) (queues []evidence.Queue) {
	if table := m.MQTT(); table != nil {
		for _, info := range table.List(0, table.Slots()) {
			queues = append(queues, evidence.Queue{
				Name: info.ClientID, Messages: info.Queued + info.InFlight, Bytes: int(info.BacklogBytes), Connected: info.Connected,
			})
		}
	}
	return queues
}

// observeEnd precedes the end of the server's process.
func (s *server) observeEnd() {
	if o := s.c.observer(); o != nil {
		o.reportLimits(s)
		delete(o.lives, s)
		o.checkConnections(s.c)
	}
}

func (o *observer) checkConnections(c *Cluster) {
	for _, site := range c.sites {
		apart := func(s *server) bool {
			life := o.lives[s]
			return life == nil || s.shutdown != nil || len(life.peers) < len(site.servers)-1
		}
		unlinked := func(s *server) bool {
			return len(s.remotes) == 0 || slices.ContainsFunc(s.remotes, func(r *remote) bool {
				k := r.link
				return k == nil || k.closing || k.upSince == 0 || !k.dialed.isOpen() || !k.accepted.isOpen()
			})
		}
		o.connect(partKey{site, evidence.Servers}, slices.ContainsFunc(site.servers, apart))
		if !site.isHub() {
			o.connect(partKey{site, evidence.Link}, slices.ContainsFunc(site.servers, unlinked))
		}
	}
}

func (o *observer) connect(key partKey, down bool) {
	if o.down[key] != down {
		o.down[key] = down
		o.Connected(key.cluster.siteName(), key.part, !down)
	}
}

// ObserveLimits implements weirtest.Cluster.ObserveLimits.
func (c *Cluster) ObserveLimits() {
	c.do(func() {
		for _, site := range c.sites {
			for _, s := range site.servers {
				if s.node != nil {
					c.observer().reportLimits(s)
				}
			}
		}
	})
}

func (o *observer) reportLimits(s *server) {
	told := o.lifeOf(s).limits
	for _, l := range s.node.Engine().Snapshot((*clock)(s).Now(), monitor.Want{}).Limits {
		if l.Count > told[l.Name] {
			o.Reached(s.c.siteName(), l.Name, int(l.Count-told[l.Name]))
			told[l.Name] = l.Count
		}
	}
}

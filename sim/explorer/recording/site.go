package recording

import (
	"fmt"
	"slices"

	"weir/sim/trace"
	"weir/sim/world"
	"weir/spec/ident"
)

// site watches one world for a Recorder: the main world of a run, or a site of an inner simulation.
//
// Each world numbers its servers, connections and groups by itself, and a site turns these into the numbers of the recording. Behind a hub
// of three servers, server 0 of the edge has lane 3.
type site struct {
	*Recorder
	name  string // "" for the main world
	world *world.World
	trace *trace.Trace

	index   int // in Recorder.sites
	first   int // the lane of its first server
	groupOf map[ident.Group]int
}

// place says where the trace of a site keeps an event. at is the time of the world, because the trace of a site that is added later has no
// time yet while its first server starts.
type place struct {
	site   *site
	record int
	at     int64
}

// watch adds a world that has not started yet.
func (r *Recorder) watch(name string, w *world.World, tr *trace.Trace) {
	s := &site{Recorder: r, name: name, world: w, trace: tr, index: len(r.sites), first: len(r.servers), groupOf: map[ident.Group]int{}}
	r.sites = append(r.sites, s)
	for i := range w.Machines() {
		lane := Lane{fmt.Sprintf("%s-%d", name, i+1)}
		if name == "" {
			lane.Name = fmt.Sprintf("server %d", i+1)
		}
		r.servers = append(r.servers, lane)
	}

	other := tr.Observe
	w.Watcher, tr.Keep = s, true
	tr.Observe = func(code trace.Code, a, b uint64) {
		s.observe(code)
		if other != nil {
			other(code, a, b)
		}
	}
}

// observe makes an event of the record that the trace is about to keep. What happens at a site is an event of its inner simulation only.
func (s *site) observe(code trace.Code) {
	s.full = s.full || max(len(s.trace.Records), len(s.places)) >= trace.RecordsMax
	if code != trace.Site && !s.full {
		s.places = append(s.places, place{s, len(s.trace.Records), s.world.Now()})
	}
}

// siteNamed returns a site that has been added.
func (r *Recorder) siteNamed(name string) *site {
	return r.sites[slices.IndexFunc(r.sites, func(s *site) bool { return s.name == name })]
}

// lane returns the lane of a server.
func (s *site) lane(node int) int { return s.first + node }

// conn returns a number that no connection of another site has.
func (s *site) conn(id ident.Conn) ident.Conn { return ident.Conn(s.index)<<48 | id }

// client returns the number of a client. All clients of an inner simulation's site count as one, because no history tells of their calls.
func (s *site) client(index int) int {
	if s.name == "" {
		return index
	}
	return s.index
}

// located adds the site to the name of something, if there are several sites.
func (s *site) located(name string) string {
	if len(s.sites) == 1 {
		return name
	}
	return name + " at " + s.name
}

// translated returns the record of an event, with the recording's numbers of servers and connections.
func (p place) translated() trace.Record {
	s, r := p.site, p.site.trace.Records[p.record]
	first := uint64(s.first)
	r.At = p.at
	switch r.Code {
	case trace.Opened, trace.Closed, trace.ToNode, trace.ToClient:
		r.A = uint64(s.conn(ident.Conn(r.A)))
	case trace.DiskStart, trace.DiskEnd:
		r.A += uint64(s.first * workers)
	case trace.Boot, trace.Crash, trace.Role:
		r.A += first << 32
	case trace.ToPeer, trace.FromPeer, trace.PeerUp, trace.PeerDown:
		r.A, r.B = r.A+first<<32, r.B+first
	}
	return r
}

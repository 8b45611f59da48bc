package testcluster

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/translate"
	"weir/node/event"
	"weir/node/host/remotes"
	"weir/sim/internal/sched"
	"weir/transport/wire"
)

// remote keeps one server of a site linked to the hub, as package remotes does in production. The loop owns it.
type remote struct {
	config  config.LeafRemote
	link    *leafLink // nil while the server has no connection
	dialAt  int64     // the earliest time of the next attempt
	nextHub int       // the server of the hub that is tried next
	refusal string    // why the last link has failed, unless another has come up since
}

// updateRemotes gives the server the remotes of its configuration, and closes the links of those that have changed.
func (s *server) updateRemotes() {
	if s.c.isHub() {
		return // the hub's own remotes lead out of the test
	}
	given, old := &s.c.rules.Load().given, s.remotes
	s.remotes = nil
	for _, entry := range given.LeafNodes.Remotes {
		entry.Account = translate.LocalAccount(given, &entry)
		if i := slices.IndexFunc(old, func(r *remote) bool { return reflect.DeepEqual(r.config, entry) }); i >= 0 {
			s.remotes = append(s.remotes, old[i])
			old = slices.Delete(old, i, i+1)
		} else if !entry.Disabled {
			s.remotes = append(s.remotes, &remote{config: entry, nextHub: s.index + s.c.site})
		}
	}
	for _, r := range old {
		if r.link != nil {
			r.link.cut()
		}
	}
	s.push(sched.Event{At: s.c.now, Kind: evDial})
}

// dial connects the remotes that are due, each to the next server of the hub that answers.
func (s *server) dial() {
	hub := s.c.upstream
	for _, r := range s.remotes {
		if r.link != nil || r.dialAt > s.c.now || s.shutdown != nil {
			continue
		}
		reachable := !s.suffers(CutLink) && !s.suffers(StallLink) && !hub.rules.Load().settings.Isolated
		for range hub.servers {
			r.nextHub++
			if to := hub.servers[r.nextHub%len(hub.servers)]; reachable && to.node != nil && !to.paused && to.shutdown == nil {
				s.connect(r, to)
				break
			}
		}
		if r.link == nil {
			s.dialLater(r, 0)
		}
	}
}

func (s *server) dialLater(r *remote, backoff int64) {
	r.dialAt = s.c.now + s.c.rules.Load().given.LeafNodes.ReconnectNanos + backoff
	s.push(sched.Event{At: r.dialAt, Kind: evDial})
}

// suffers reports whether a fault of a kind is in force for the server.
func (s *server) suffers(kind Kind) bool {
	return slices.ContainsFunc(s.c.faults, func(f *Fault) bool { return f.Kind == kind && f.hits(s.index) })
}

func (s *server) connect(r *remote, hub *server) {
	link := &leafLink{site: s, remote: r}
	link.dialed, link.accepted = &conn{c: s.c, server: s.index, link: link}, &conn{c: hub.c, server: hub.index, link: link}
	s.c.opened(link.dialed)
	hub.c.opened(link.accepted)
	r.link = link
	s.c.links = append(slices.DeleteFunc(s.c.links, (*leafLink).over), link)
}

// interestTime is what the ends of a new link get for exchanging their subscriptions, in nanoseconds.
const interestTime = 10_000_000

// unlinked says which server lacks a working link, and why. It returns "" if all remotes of the cluster have one.
func (c *Cluster) unlinked() string {
	for _, s := range c.servers {
		for _, r := range s.remotes {
			if r.link == nil || r.link.closing || r.link.upSince == 0 || c.now < r.link.upSince+interestTime {
				return name(s.index) + " has no link to the hub: " + cmp.Or(r.refusal, "the timeline says why")
			}
		}
	}
	return ""
}

// leafLink is one leaf connection, from a server of a site to a server of the hub. The loop owns it.
type leafLink struct {
	site             *server
	remote           *remote
	dialed, accepted *conn

	upSince int64 // when the hub accepted the login; 0 before
	closing bool  // an end has closed the connection
	backoff int64 // what the site's server wants to wait before it dials again
	// stalled is what StallLink holds back, in the order of sending. It is empty while no such fault is in force.
	stalled []chunk
}

// chunk is what an end of a link has sent. No bytes means a close.
type chunk struct {
	from  *conn
	bytes []byte
}

func (k *leafLink) name() string {
	return fmt.Sprintf("the link from %s-%s to %s", k.site.c.options.siteName, name(k.site.index), name(k.accepted.server))
}

// typeAt returns the type of connection that an end sees, which allowed_connection_types may restrict.
func (k *leafLink) typeAt(l *conn) auth.ConnType {
	if l == k.accepted && k.remote.config.WebSocket {
		return auth.LeafWebSocket
	}
	return auth.LeafNode
}

// noteClosed adds to the timeline that an end has noticed the close.
func (k *leafLink) noteClosed(l *conn, reason wire.Reason) {
	text := l.name + " is down"
	if reason != wire.ClientClosed { // otherwise the other end or a fault has closed it
		text += fmt.Sprint(": ", reason)
		if l == k.accepted {
			k.remote.refusal = fmt.Sprint("the hub has closed it: ", reason)
		}
	}
	l.c.add(&l.c.timeline, &note{text: text, relevance: unusual})
}

// over reports whether nothing more can happen on the link.
func (k *leafLink) over() bool { return !k.dialed.isOpen() && !k.accepted.isOpen() }

// isOpen reports whether a running server has the connection.
func (l *conn) isOpen() bool {
	s := l.c.servers[l.server]
	return s.node != nil && s.conns[l.id] == l
}

// uplinkOf returns the settings with which an end has dialed, or nil for the hub's end.
func (k *leafLink) uplinkOf(l *conn) *event.Uplink {
	if l != k.dialed {
		return nil
	}
	r := remotes.Remote{Config: k.remote.config}
	uplink, _ := r.Uplink(r.Config.URLs[0]) // only a credentials file can fail, and checkLinks has refused those
	uplink.Negotiated = wire.CompressionOff
	l.c.secrets.add(uplink.User, uplink.Password, uplink.Token, uplink.Seed)
	return &uplink
}

// obey carries out what the session at an end asks for.
func (k *leafLink) obey(l *conn, order *event.LeafOrder) {
	if order.Warning != "" {
		l.c.add(&l.c.timeline, &note{text: l.name + ": " + order.Warning, relevance: unusual})
		k.remote.refusal = l.c.secrets.hide(order.Warning)
	}
	if order.Linked {
		k.upSince, k.remote.refusal = l.c.now, ""
		l.c.note("%s is up", l.name)
	}
	if l == k.dialed {
		k.backoff = cmp.Or(order.BackoffNanos, k.backoff)
	}
}

// send carries bytes from one end to the other. No bytes means a close.
func (k *leafLink) send(from *conn, data []byte) {
	k.closing = k.closing || data == nil
	if k.site.suffers(StallLink) {
		k.stalled = append(k.stalled, chunk{from, data})
		return
	}
	if o := from.c.observer(); o != nil {
		o.Carried(k.site.c.siteName(), from == k.dialed, data)
	}
	to := k.dialed
	if from == to {
		to = k.accepted
	}
	if data == nil {
		to.arrive(sched.Event{Kind: evHangup, N: uint64(wire.ClientClosed)})
		return
	}
	to.arrive(sched.Event{Kind: evFeed, Bytes: data})
	if from.isOpen() {
		from.c.mu.Lock()
		defer from.c.mu.Unlock()
		from.countWritten(len(data))
	}
}

// arrive schedules an event at an end of a link, behind all that is on its way there.
func (l *conn) arrive(e sched.Event) {
	if !l.isOpen() {
		return
	}
	l.toServer = l.c.overThinLink(l, max(l.toServer, l.c.now+1), len(e.Bytes))
	e.At, e.Conn = l.toServer, uint64(l.id)
	l.c.servers[l.server].push(e)
}

// ended notes that the server at an end has learned of the close.
func (k *leafLink) ended(l *conn) {
	k.send(l, nil)
	if l == k.dialed {
		k.remote.link = nil
		k.site.dialLater(k.remote, k.backoff)
	}
}

// cut closes both ends, and drops what a stall has held back.
func (k *leafLink) cut() {
	k.closing, k.stalled = true, nil
	for _, l := range []*conn{k.dialed, k.accepted} {
		l.broken = true
		l.arrive(sched.Event{Kind: evHangup, N: uint64(wire.ClientClosed)})
	}
}

// applyFaults updates the link to match the faults of its site.
func (k *leafLink) applyFaults() {
	if k.site.suffers(CutLink) {
		k.cut()
	}
	stalled := k.stalled
	k.stalled = nil
	for _, c := range stalled {
		k.send(c.from, c.bytes)
	}
}

// feedLink brings bytes of a leaf connection to the node. Faults are not aimed at them, and the timeline leaves them out.
func (s *server) feedLink(l *conn, data []byte) {
	for len(data) > 0 && s.reads(l) {
		ops, used, err := l.parser.Feed(data, nil)
		data = data[used:]
		s.receive(l, event.Input{Kind: event.Ops, Conn: l.id, Ops: ops, Judgement: s.judgeLogin(l, ops)})
		if err != nil {
			s.refuse(l, err)
		}
	}
}

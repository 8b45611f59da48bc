package testcluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"weir/model/stream"
	"weir/model/subject"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/ident"
)

// A link drops what its permissions forbid without a word, because most messages of a site are meant to stay there. So a missing permission
// shows only as a message that never arrives. A failed test therefore lists the subjects that a link has stopped although the other side
// wanted them. That is a hint and fails no test: the permission may be missing on purpose.

// barredMax bounds the subjects that one hub or site remembers, in each of its two lists. Later ones get no hint.
const barredMax = 1000

// barredSubjects is what a hub or site knows about the permissions of links. The loop owns it.
type barredSubjects struct {
	// stopped has the subjects that clients have published here, and that a link would not carry.
	stopped map[barredSubject]bool
	// wanted has the patterns that clients have subscribed to here, each with one of those clients.
	wanted map[string]string
	// hasDevices is set once an MQTT client has connected here.
	hasDevices bool
}

type barredSubject struct {
	subject string
	to      int // the index of the hub or site at the other end
}

// topicToSubject translates the ordinary topics and filters of MQTT. The others get no hint.
var topicToSubject = strings.NewReplacer("/", ".", "+", "*", "#", ">").Replace

// noteWanted remembers a subscription of a client.
func (c *Cluster) noteWanted(l *conn, pattern string) {
	if b := &c.barred; len(c.sites) > 1 && len(b.wanted) < barredMax && subject.Valid(pattern) {
		b.wanted[pattern] = l.name
	}
}

// noteBarred remembers a subject that a client publishes to, if a link from here would not carry it.
func (c *Cluster) noteBarred(to string) {
	if len(c.sites) == 1 || len(c.barred.stopped) >= barredMax {
		return
	}
	if subs.IsSessionCopy([]byte(to)) { // a message for MQTT devices
		_, posted := subs.FormOf([]byte(to))
		to = string(posted)
	}
	// Acks and the requests of JetStream stay at their side, unless they name a domain. Nobody subscribes to them.
	if strings.HasPrefix(to, "$") || !subject.ValidLiteral(to) {
		return
	}

	for _, site := range c.sites[1:] {
		// A site can have several links, one for each account and server. It is enough if one carries the subject.
		known, carried, far := false, false, 0
		for _, k := range site.links {
			near, other := k.dialed, k.accepted
			if c.isHub() {
				near, other = other, near
			}
			if s := near.session(); near.c == c && s != nil {
				known, carried, far = true, carried || s.LinkSends(to), other.c.site
			}
		}
		if known && !carried {
			c.barred.stopped[barredSubject{to, far}] = true
		}
	}
}

// session returns the session at an end of a link, or nil unless that end is open and has completed its handshake.
func (l *conn) session() *session.Session {
	if !l.isOpen() {
		return nil
	}
	if s := l.c.servers[l.server].node.Engine().Broker().Session(l.id); s != nil && s.Linked() {
		return s
	}
	return nil
}

// explainFailure adds to the journal what the servers know at the end of a failed test.
func (c *Cluster) explainFailure() {
	stopped := slices.SortedFunc(maps.Keys(c.barred.stopped), func(a, b barredSubject) int {
		return cmp.Or(cmp.Compare(a.subject, b.subject), cmp.Compare(a.to, b.to))
	})
	for _, b := range stopped {
		far, where := c.sites[b.to], "the hub"
		if b.to > 0 {
			where = "the site " + far.options.siteName
		}
		if who := far.whoWants(b.subject); who != "" && len(c.denials.notes) < denialsMax {
			c.noteIn(&c.denials, "the link has not let %s pass to %s, where %s wants it", b.subject, where, who)
		}
	}

	for _, k := range c.links {
		// Each end has its own queue, and the rules may stop only one direction.
		for _, end := range []*conn{k.dialed, k.accepted} {
			if s := end.session(); s != nil && (c.barred.hasDevices || c.hub().barred.hasDevices) {
				if why := s.LeafStatus().Queue.KeepsNothing; why != "" {
					end.c.noteIn(&c.problems, "%s queues no MQTT messages: %s", k.name(), why)
				}
			}
		}
	}
	for _, s := range c.servers {
		if s.node == nil {
			continue
		}
		for _, p := range s.node.Engine().Snapshot((*clock)(s).Now(), monitor.Want{Problems: true}).Problems {
			about := slices.DeleteFunc([]string{name(s.index), p.Stream, p.Consumer, p.Session}, func(part string) bool { return part == "" })
			c.noteIn(&c.problems, "%s: %s: %s", strings.Join(about, " > "), p.Kind, p.What)
		}
	}
}

// whoWants names a stream or a client of the cluster that would get a message on a subject, or returns "".
func (c *Cluster) whoWants(to string) (who string) {
	for _, s := range c.servers {
		if s.node == nil {
			continue
		}
		s.node.Engine().EachReplica(func(_ ident.Group, r *replica.Replica) {
			matches := func(pattern string) bool { return subject.Matches(to, pattern) }
			if m, ok := r.Machine().(*stream.Machine); ok && slices.ContainsFunc(m.Config().Subjects, matches) {
				who = fmt.Sprint("the stream ", m.Config().Name)
			}
		})
	}
	for _, pattern := range slices.Sorted(maps.Keys(c.barred.wanted)) {
		if subject.Matches(to, pattern) {
			return cmp.Or(who, c.barred.wanted[pattern])
		}
	}
	return who
}

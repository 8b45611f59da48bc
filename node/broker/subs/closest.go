package subs

import (
	"bytes"
	"slices"

	"weir/model/subject"
	"weir/spec/ident"
)

// The reader of a consumer subscribes to its inbox by name, or with a wildcard in the last token. Somebody who watches the traffic, with
// ">" or "_INBOX.>", gets the same messages. The two differ in how much of the subject their patterns spell out.

// spells returns how many bytes of a matching subject come before the first wildcard of the pattern.
func (s *Sub) spells(subject []byte) (n int) {
	if s.Pattern == string(subject) {
		return len(subject) // the usual reader of deliveries
	}
	for n < min(len(s.Pattern), len(subject)) && s.Pattern[n] == subject[n] {
		n++
	}
	return n
}

// mostSpelled returns the most bytes of the subject that a plain subscription on any server spells out.
func (r *Result) mostSpelled(subject []byte) (most int) {
	for _, list := range [...][]*Sub{r.Plain, r.Remotes} {
		for _, s := range list {
			most = max(most, s.spells(subject))
		}
	}
	return most
}

// AppendClosest appends the servers whose plain subscriptions spell out the most bytes of the subject, and 0 for this one. It also returns
// that number of bytes.
func (r *Result) AppendClosest(dst []ident.Server, subject []byte) (servers []ident.Server, spelled int) {
	spelled = r.mostSpelled(subject)
	closest := func(s *Sub) bool { return s.spells(subject) == spelled }
	if slices.ContainsFunc(r.Plain, closest) {
		dst = append(dst, 0)
	}
	for _, s := range r.Remotes {
		if closest(s) {
			dst = append(dst, s.remote.peer)
		}
	}
	return dst, spelled
}

// Overhears reports whether another server has plain subscriptions of the subject, and all of them spell out less than the closest one. It
// is false if a queue group or another account may be why the server gets the message.
func (r *Result) Overhears(subject []byte, server ident.Server) (overhears bool) {
	if len(r.Groups) > 0 || slices.ContainsFunc(r.Plain, func(s *Sub) bool { return s.Through != nil }) {
		return false
	}

	most := r.mostSpelled(subject)
	for _, s := range r.Remotes {
		if s.remote.peer != server {
			continue
		}
		if s.spells(subject) == most {
			return false
		}
		overhears = true
	}
	return overhears
}

// all yields the matches, in queue groups and outside of them, on any server.
func (r *Result) all(yield func(*Sub) bool) {
	each := func(list []*Sub) bool { return !slices.ContainsFunc(list, func(s *Sub) bool { return !yield(s) }) }
	more := each(r.Plain) && each(r.Remotes)
	for i := 0; more && i < len(r.Groups); i++ {
		g := &r.Groups[i]
		more = each(g.Members) && each(g.Links) && each(g.Remotes)
	}
}

// Spelled returns how many bytes of a reply subject its reader spells out now, for later calls of HasReader on any server. The reader is the
// closest subscription of the connection that asks, or the closest of all if that connection has none. But outside inboxes, a
// dispatcher may ask for workers that share a wildcard, so there the closest queue group comes before plain subscriptions, unless its
// pattern is ">". Without such a group, a stream that captures the subject is the reader there.
//
// A library that reconnects also sends the requests of fetches that it has given up meanwhile, without their subscriptions. So another
// connection's subscription to everything, or to all inboxes, is no reader even if it is the closest, or is made only later.
func (t *Table) Spelled(conn ident.Conn, reply []byte) int {
	t, reply = t.Requester(reply)
	result := t.lookup(reply, quickMax)
	if result == nil || bytes.HasPrefix(reply, []byte(ReturnPrefix)) {
		return 0 // the reader is one of very many, or only the server of the return path knows it
	}

	isInbox, captured := subject.IsInbox(reply), false
	own, workers, most, least := -1, -1, 0, 1
	if isInbox {
		least = bytes.IndexByte(reply, '.') + 2 // one byte of the second token
	}
	for s := range result.all {
		if s.internal() || s.Through != nil || !isInbox && s.Pattern != ">" {
			least = 0 // a stream, an import or a pattern such as "*.jobs" can be the reader, however little it spells out
		}
		if s.internal() {
			captured = true
			continue // other servers do not see such a subscription
		}
		if s.Queue != "" && ofClients(s.Queue) && s.Pattern != ">" {
			workers = max(workers, s.spells(reply))
		}
		most = max(most, s.spells(reply))
		if s.Conn == conn && s.remote == nil {
			own = max(own, s.spells(reply))
		}
	}
	switch {
	case own >= 0:
		return own
	case !isInbox && workers >= 0:
		return workers
	case !isInbox && captured:
		return 0
	}
	return max(most, least)
}

// HasReader is HasInterest without the subscriptions that spell out fewer bytes of the reply subject than Spelled has returned.
func (t *Table) HasReader(reply []byte, spelled int) bool {
	t, reply = t.Requester(reply)
	if spelled == 0 || bytes.HasPrefix(reply, []byte(ReturnPrefix)) {
		return t.HasInterest(reply)
	}

	result := t.lookup(reply, quickMax)
	if result == nil {
		return true
	}
	for s := range result.all {
		if s.spells(reply) >= spelled && (s.Through == nil || s.Through.Reaches(reply)) {
			return true
		}
	}
	return false
}

// HasReaderHere reports whether a plain subscription of this server spells out at least some bytes of a subject. It may err towards true.
func (x *index) HasReaderHere(to []byte, spelled int) bool {
	result := x.lookup(to, quickMax)
	return result == nil || slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.spells(to) >= spelled })
}

// Reader returns how many bytes of a subject its closest subscriptions spell out, which may err towards all. If those are plain ones on a
// single other server, it also returns that server.
func (x *index) Reader(to []byte) (spelled int, only ident.Server) {
	result := x.lookup(to, quickMax)
	if result == nil {
		return len(to), 0
	}

	spelled = -1
	for s := range result.all {
		var server ident.Server
		if s.remote != nil && s.Queue == "" {
			server = s.remote.peer
		}
		switch n := s.spells(to); {
		case n > spelled:
			spelled, only = n, server
		case n == spelled && server != only:
			only = 0
		}
		if spelled == len(to) && only == 0 {
			break // nothing can change that, and each delivery to a queue group would otherwise look at all members
		}
	}
	return max(spelled, 0), only
}

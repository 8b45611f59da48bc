package subs

import (
	"slices"

	"weir/spec/ident"
)

// The reader of a consumer subscribes to its inbox by name, or with a wildcard in the last token. Somebody who watches the traffic, with
// ">" or "_INBOX.>", gets the same messages. The two differ in how much of the subject their patterns spell out.

// spells returns how many bytes of a matching subject come before the first wildcard of the pattern.
func (s *Sub) spells(subject []byte) (n int) {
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

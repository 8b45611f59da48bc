package subs

import (
	"math"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/spec/ident"
)

// The questions in this file are asked for single messages and requests. None of them sorts the matches of a subject that has very many.

// quickMax bounds the matches that a question looks at if the result is not cached.
const quickMax = 64

// internal reports whether the subscription belongs to a stream, the API or another service of a server, and not to a client or link.
func (s *Sub) internal() bool {
	return s.Queue == HomeGroup || s.remote == nil && (s.Conn == 0 || s.Home && !s.Upstream)
}

// matchInternal is like Match, but may leave out the subscriptions that are not internal.
func (t *Table) matchInternal(to []byte) *Result {
	result := t.lookup(to, quickMax)
	if result == nil || len(result.Plain) > quickMax {
		t.matched, result = t.internal.Match(to, t.matched[:0]), t.spare()
		result.set(t.matched)
	}
	return result
}

// matchSome lists up to about limit matches, including those that have ended. The list is valid until the table is used again.
func (t *Table) matchSome(to []byte, limit int) []*Sub {
	var scope subject.Scope
	t.matched, scope = t.subs.MatchScope(to, t.matched[:0], limit)
	t.work += uint64(len(t.matched) + scope.Forks)
	return t.matched
}

// AppendMatches appends all matches to dst, including those that have ended. It only copies pointers, so that the caller can look at the
// subscriptions in slices.
func (t *Table) AppendMatches(dst []*Sub, to []byte) []*Sub { return t.subs.Match(to, dst) }

// OfConnection reports whether the subscription belongs to a connection of this server and has not ended.
func (s *Sub) OfConnection() bool { return s.Conn != 0 && !s.gone() }

// Narrow reports whether the subject has only a few matches, as an inbox has.
func Narrow(t *Table, to []byte) bool {
	var scope subject.Scope
	t.matched, scope = t.subs.MatchScope(to, t.matched[:0], quickMax)
	t.work += uint64(len(t.matched) + scope.Forks)
	return !scope.Partial
}

// Sample is like Match, but returns only about a thousand of the matches if there are more.
func (t *Table) Sample(to []byte) *Result {
	result := t.lookup(to, cachedResultMax)
	if result == nil {
		result = t.spare()
		result.set(t.matched)
	}
	return result
}

// Served reports whether a stream or an internal service receives the subject, here or, without local JetStream, on another server.
func (t *Table) Served(to []byte) bool {
	result := t.matchInternal(to)
	return slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Conn == 0 }) || result.groupNamed(HomeGroup) != nil
}

// Captured reports whether a stream, the JetStream API or a service import takes messages on the subject, here or at another server.
func (t *Table) Captured(to []byte) bool {
	result := t.matchInternal(to)
	return slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Home && !s.Upstream }) || result.groupNamed(HomeGroup) != nil
}

// OnlyOf reports whether only this connection subscribes to the subject. Other connections' patterns of nothing but wildcards are
// ignored, since they observe everything. Streams and the server's other subscriptions always count.
func (t *Table) OnlyOf(conn ident.Conn, to []byte) (own bool) {
	observer := "" // equal patterns follow each other, and comparing is cheaper than trimming
	for _, s := range t.matchSome(to, math.MaxInt) {
		switch {
		case s.gone():
		case s.Conn == 0 && s.remote == nil, s.Queue == HomeGroup:
			return false
		case s.Conn == conn && s.remote == nil:
			own = true
		case s.Pattern == observer:
		case strings.Trim(s.Pattern, "*.>") != "":
			return false
		default:
			observer = s.Pattern
		}
	}
	return own
}

// HasInterest reports whether any subscription matches the subject, here or at another server. It may err towards true for a subject that
// very many patterns match in part.
func (t *Table) HasInterest(to []byte) bool {
	result := t.lookup(to, quickMax)
	return result == nil || len(result.Groups)+len(result.Peers) > 0 || slices.ContainsFunc(result.Plain, func(s *Sub) bool {
		return s.Through == nil || s.Through.Reaches(to)
	})
}

// HasPlainInterest reports whether a subscription outside of any group matches the subject.
func (t *Table) HasPlainInterest(to []byte) bool {
	result := t.Match(to)
	return len(result.Plain) > 0 || result.groupNamed(HubGroup) != nil || slices.ContainsFunc(result.Peers, func(p Peer) bool { return p.Plain })
}

// HasGroupInterest reports whether a member of the queue group matches the subject.
func (t *Table) HasGroupInterest(to []byte, group string) bool {
	return t.Match(to).groupNamed(group) != nil
}

// PlainOf returns the connection's first plain subscription that matches the subject, or nil. A no-responders status is sent to it.
func (t *Table) PlainOf(conn ident.Conn, to []byte) *Sub {
	for _, s := range t.matchSome(to, math.MaxInt) {
		if s.Conn == conn && s.Queue == "" && s.remote == nil && !s.gone() {
			return s
		}
	}
	return nil
}

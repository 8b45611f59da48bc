package subs

import (
	"bytes"
	"math"
	"slices"

	"weir/model/subject"
	"weir/spec/ident"
)

// These queries are made for single messages and requests. None of them sorts the matches of a subject that has very many.

// quickMax bounds the matches that a query looks at if the result is not cached.
const quickMax = 64

// matchInternal is like Match, but may leave out the subscriptions that are not internal.
func (x *index) matchInternal(to []byte) *Result {
	result := x.lookup(to, quickMax)
	if result == nil || len(result.Plain) > quickMax {
		x.matched, result = x.internal.Match(to, x.matched[:0]), x.spare()
		result.set(x.matched)
	}
	return result
}

// Internal returns the plain subscriptions of streams and of the server that match a subject, among which there may be others. The slice is
// valid until the table is used again.
func (x *index) Internal(to []byte) []*Sub { return x.matchInternal(to).Plain }

// matchSome lists up to about limit matches, including those that have ended. The list is valid until the table is used again.
func (x *index) matchSome(to []byte, limit int) []*Sub {
	var scope subject.Scope
	x.matched, scope = x.subs.MatchScope(to, x.matched[:0], limit)
	x.searched += uint64(len(x.matched) + scope.Forks)
	return x.matched
}

// matchOfServer returns the matching plain subscriptions of the server itself.
func (x *index) matchOfServer(to []byte) *Result {
	x.matched = slices.DeleteFunc(x.internal.Match(to, x.matched[:0]), func(s *Sub) bool { return !s.ofServer() })
	result := x.spare()
	result.set(x.matched)
	return result
}

// AppendMatches appends all matches to dst, including those that have ended. It only copies pointers, so that the caller can look at the
// subscriptions in slices.
func (x *index) AppendMatches(dst []*Sub, to []byte) []*Sub { return x.subs.Match(to, dst) }

// Narrow reports whether the subject has only a few matches, as an inbox has.
func (x *index) Narrow(to []byte) bool {
	var scope subject.Scope
	x.matched, scope = x.subs.MatchScope(to, x.matched[:0], quickMax)
	x.searched += uint64(len(x.matched) + scope.Forks)
	return !scope.Partial
}

// Sample is like Match, but returns only about a thousand of the matches if there are more.
func (x *index) Sample(to []byte) *Result {
	result := x.lookup(to, cachedResultMax)
	if result == nil {
		result = x.spare()
		result.set(x.matched)
	}
	return result
}

// Served reports whether a stream or an internal service receives the subject, here or, without local JetStream, on another server.
func (x *index) Served(to []byte) bool {
	result := x.matchInternal(to)
	return slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Conn == 0 }) || result.groupNamed(HomeGroup) != nil
}

// Captured reports whether a stream, the JetStream API or a service import takes messages on the subject, here or at another server.
func (x *index) Captured(to []byte) bool {
	result := x.matchInternal(to)
	return slices.ContainsFunc(result.Plain, func(s *Sub) bool { return s.Home && !s.Upstream }) || result.groupNamed(HomeGroup) != nil
}

// ImportsService reports whether a service import takes messages on the subject.
func (x *index) ImportsService(to []byte) bool {
	return slices.ContainsFunc(x.matchInternal(to).Plain, func(s *Sub) bool { return s.Home && s.Through != nil })
}

// OnlyOf reports whether only this connection subscribes to the subject. Other connections' patterns of nothing but wildcards are
// ignored, since they observe everything. Streams and the server's other subscriptions always count.
func (x *index) OnlyOf(conn ident.Conn, to []byte) (own bool) {
	observer := "" // equal patterns follow each other, and comparing is cheaper than trimming
	for _, s := range x.matchSome(to, math.MaxInt) {
		switch {
		case s.gone():
		case s.Conn == 0 && s.remote == nil, s.Queue == HomeGroup:
			return false
		case s.Conn == conn && s.remote == nil:
			own = true
		case s.Pattern == observer:
		case !s.observes():
			return false
		default:
			observer = s.Pattern
		}
	}
	return own
}

// LeadsToLink reports whether a leaf connection of any server has interest in the subject, unless that has the given origin.
func (x *index) LeadsToLink(to []byte, exceptOrigin string) bool {
	return slices.ContainsFunc(x.matchSome(to, math.MaxInt), func(s *Sub) bool {
		if h, imported := s.Receiver.(*shadow); imported {
			return !s.gone() && h.of.Link
		}
		return !s.gone() && s.Origin != "" && s.Origin != exceptOrigin
	})
}

// AnyOverlapping reports whether is holds for a subscription that has a subject in common with a valid pattern. is must have no effects.
func (x *index) AnyOverlapping(pattern []byte, is func(*Sub) bool) bool {
	var visited int
	x.matched, visited = x.subs.AppendOverlapping(x.matched[:0], pattern)
	x.searched += uint64(len(x.matched) + visited)
	return slices.ContainsFunc(x.matched, func(s *Sub) bool { return !s.gone() && is(s) })
}

// HasInterest reports whether any subscription matches the subject, here or at another server. It may err towards true for a subject that
// very many patterns match in part. On a return path of this server, only the requester counts. A return path that another server has
// muted has no interest.
func (x *index) HasInterest(to []byte) bool {
	// Otherwise a subscriber to ">" would keep a pull request alive whose messages no longer reach the importer.
	if bytes.HasPrefix(to, []byte(ReturnPrefix)) {
		for _, s := range x.Internal(to) {
			if paths, ok := s.Through.(ReturnPaths); ok && paths.Owns(to) {
				return paths.Reaches(to)
			}
		}
		if x.muted(to) {
			return false
		}
	}

	result := x.lookup(to, quickMax)
	return result == nil || len(result.Groups)+len(result.Peers) > 0 || slices.ContainsFunc(result.Plain, func(s *Sub) bool {
		return s.Through == nil || s.Through.Reaches(to)
	})
}

// muted reports whether any server subscribes to the subject of a return path with MutedSuffix. Patterns that merely match do not count.
func (x *index) muted(path []byte) bool {
	x.mark = append(append(x.mark[:0], path...), MutedSuffix...)
	return slices.ContainsFunc(x.matchSome(x.mark, math.MaxInt), func(s *Sub) bool { return !s.gone() && s.Pattern == string(x.mark) })
}

// HasGroupInterest reports whether a member of the queue group matches the subject.
func (x *index) HasGroupInterest(to []byte, group string) bool {
	return x.Match(to).groupNamed(group) != nil
}

// PlainOf returns the connection's first plain subscription that matches the subject, or nil. A no-responders status is sent to it.
func (x *index) PlainOf(conn ident.Conn, to []byte) *Sub {
	for _, s := range x.matchSome(to, math.MaxInt) {
		if s.Conn == conn && s.Queue == "" && s.remote == nil && !s.gone() {
			return s
		}
	}
	return nil
}

// Remotes yields the subscriptions that stand for the interest of other servers. It walks the whole table.
func (x *index) Remotes(yield func(ident.Server, *Sub) bool) {
	for _, s := range x.subs.All() {
		if s.remote != nil && !yield(s.remote.peer, s) {
			return
		}
	}
}

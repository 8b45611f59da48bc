package session

import "weir/model/subject"

// Permissions and deny lists drop messages on a leaf connection without an error. These queries let monitoring say which subject they stop.
// The session must be Linked. A server does not know the deny_exports of a leaf node that has dialed it.

// LinkSends reports whether the rules of the link let a message on a subject go to the other server.
func (s *Session) LinkSends(to string) bool {
	theirs := s.policy.Permissions()
	allowed := theirs == nil || theirs.MaySubscribe([]byte(to), nil) && theirs.MayDeliver([]byte(to), "")
	return allowed && s.leaf.mayExport([]byte(to))
}

// LinkReceives reports whether the rules of the link let any message that matches a pattern come from the other server.
func (s *Session) LinkReceives(pattern string) bool {
	return subject.Valid(pattern) && s.leaf.mayReceiveAny(pattern)
}

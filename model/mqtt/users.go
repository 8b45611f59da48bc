package mqtt

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"weir/model/cost"
	"weir/model/rules"
)

// Several users may take turns at one device, and so with one client id. A user who may not have the session of that id (claim.go) gets a
// session under a derived id, and prefers it for as long as it exists. If Bob logs in on Alice's "tablet", her session keeps its id and its
// queue, and his is "tablet@user-" followed by the digest of his name.
//
// All these sessions still stand for one client. So at most one of them has a connection, and their wills and messages stay in order.

const (
	userMark   = "@user-"
	userDigits = 16
	// OwnerClientIDBytesMax is the longest client id from which another can be derived. An archive has to hold the result.
	OwnerClientIDBytesMax = math.MaxUint16 - len(userMark) - userDigits
)

// DeriveID returns the id of the session that a user has of its own for a client id.
func DeriveID(clientID string, user Reader) string {
	return fmt.Sprintf("%s%s%0*x", clientID, userMark, userDigits, user.Digests.User)
}

// CutDerivedID returns the client id from which an id was derived. If the id has another form, it returns the id itself, and false.
func CutDerivedID(id string) (clientID string, derived bool) {
	digitsAt := max(len(id)-userDigits, 0)
	clientID, marked := strings.CutSuffix(id[:digitsAt], userMark)
	if !marked || strings.Trim(id[digitsAt:], "0123456789abcdef") != "" {
		return id, false
	}
	return clientID, true
}

// clientOf returns the id that the client of a session uses.
func (t *Table) clientOf(sessionID string) string {
	if clientID, derived := CutDerivedID(sessionID); derived && t.has(rules.MQTTSessionPerUser) {
		return clientID
	}
	return sessionID
}

// derivedSessions has the sessions with a derived id by their client ids, the oldest first. It follows Table.byClientID.
type derivedSessions map[string][]*Session

// register makes a session the one with its id.
func (s *Session) register() {
	t := s.table
	t.byClientID[s.id] = s
	if s.leaf != nil {
		t.leafQueues.add(s.leaf)
		return
	}
	if clientID, derived := CutDerivedID(s.id); derived {
		t.derived[clientID] = append(t.derived[clientID], s)
	}
}

// unname undoes name.
func (s *Session) unname() {
	t := s.table
	delete(t.byClientID, s.id)
	if s.leaf != nil {
		t.leafQueues.remove(s.leaf)
		if !t.leafQueues.hasLinkQueues() {
			t.retained.DropRemovals() // they are kept only for other systems
		}
		return
	}
	clientID, derived := CutDerivedID(s.id)
	if !derived {
		return
	}

	t.derived[clientID] = slices.DeleteFunc(t.derived[clientID], func(other *Session) bool { return other == s })
	if len(t.derived[clientID]) == 0 {
		delete(t.derived, clientID)
	}
}

// chooseSession returns the id of the session that a login asks for.
func (t *Table) chooseSession(l *Login) string {
	c := l.Claim
	if c == nil || !t.has(rules.MQTTSessionPerUser) {
		return l.ClientID
	}

	asksForOwn := c.Approved == Unapproved
	if !asksForOwn && len(t.derived[l.ClientID]) == 0 {
		return l.ClientID
	}
	own := DeriveID(l.ClientID, c.Reader)
	switch first := t.byClientID[l.ClientID]; {
	case t.byClientID[own] != nil:
		return own
	case !asksForOwn || first == nil || !first.contests(c):
		return l.ClientID
	case !l.Clean && c.Reader.MadeAny(first.subscriptions):
		// Another user has added to this user's session. An empty session would hide from it for good that its messages wait in the first.
		return l.ClientID
	}
	return own
}

// predecessor returns the other session of the same client that has a connection, or a will that waits for its delay, or nil. There is at
// most one, because each connection ends both.
func (t *Table) predecessor(sessionID string) *Session {
	if !t.has(rules.MQTTSessionPerUser) {
		return nil
	}

	precedes := func(s *Session) bool {
		return s != nil && s.id != sessionID && (s.gateway != nil || s.will != nil)
	}
	clientID := t.clientOf(sessionID)
	if first := t.byClientID[clientID]; precedes(first) {
		return first
	}

	others := t.derived[clientID]
	t.meter.Work += cost.Of(len(others), cost.Examine)
	if at := slices.IndexFunc(others, precedes); at >= 0 {
		return others[at]
	}
	return nil
}

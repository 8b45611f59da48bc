package subs

import (
	"slices"
	"strings"

	"weir/spec/ident"
)

// A full route or leaf connection may pause the sender of a message only if the message's destination is behind it. Otherwise one
// subscriber on a thin link, which merely listens to a stream or a service, would set their pace. But the interest of a leaf connection does
// not show whether a stream or a listener is behind it. That doubt is left to the sender's session, which sees from where the answers come.

// Destination says whether a copy of a message goes to the receiver that the message is meant for.
type Destination uint8

// The destinations. MaybeDestined is that of a request for which a stream may be behind a leaf connection. DestinedForNow is that of such a
// request if nobody else could answer it, which may only be because a service is restarting.
const (
	NotDestined Destination = iota
	MaybeDestined
	DestinedForNow
	Destined
)

// Egress is one copy of a message that leaves this server.
type Egress struct {
	// Leaf or Server says where it goes.
	Leaf   ident.Conn
	Server ident.Server
	// Groups is the number of queue groups that it is for. Home says that one of them stands for streams.
	Groups int
	Home   bool
}

// feedMatches is the number of subscriptions above which none is taken for the destination of a request. Each of many links would
// otherwise look at all the others.
const feedMatches = 64

// DestinedFor reports whether a copy of the message that is being routed goes to its destination. That is the stream which captures it.
// Without one, a message that expects no reply is meant for all of its subscribers. Nothing shows which of them answers a request, so that
// has a known destination only if it goes nowhere else, apart from subscriptions that observe everything.
func (m *Message) DestinedFor(e Egress) Destination {
	r, request := m.matches, len(m.Reply) > 0
	switch {
	case e.Home:
		return Destined
	case r == nil && request: // it has so many matches that it is handed out in slices
		return NotDestined
	case r == nil:
		return Destined
	case m.captured():
		return NotDestined
	case !request:
		return Destined
	case len(r.Plain)+len(r.Groups)+len(r.Remotes) > feedMatches:
		return NotDestined
	}

	mayBeUpload := m.goesToHub(e) || m.crossesLink(e) && !m.hasAnnouncedResponder()
	onlyReceiver := !m.goesBeside(e)
	switch {
	case onlyReceiver && mayBeUpload && e.Leaf != 0:
		return DestinedForNow
	case onlyReceiver:
		return Destined
	case mayBeUpload:
		return MaybeDestined
	}
	return NotDestined
}

// goesToHub reports whether e leads to a hub that may have a stream for the message.
func (m *Message) goesToHub(e Egress) bool {
	return e.Leaf != 0 && slices.ContainsFunc(m.matches.Plain, func(s *Sub) bool { return s.Upstream && s.Conn == e.Leaf && !s.observes() })
}

// crossesLink reports whether e leads over a leaf connection, of this server or of another one, to a subscription that might answer.
func (m *Message) crossesLink(e Egress) bool {
	mayAnswer := func(s *Sub) bool {
		if s.observes() || s.Origin == string(m.Origin) {
			return false
		}
		if s.remote != nil {
			return s.remote.peer == e.Server && s.Origin != "" && s.Origin != importedOrigin
		}
		return s.Link && s.Conn == e.Leaf
	}
	hasMember := func(g Group) bool { return slices.ContainsFunc(g.Links, mayAnswer) }

	r := m.matches
	plain := slices.ContainsFunc(r.Plain, mayAnswer) || slices.ContainsFunc(r.Remotes, mayAnswer)
	return plain || e.Groups > 0 && slices.ContainsFunc(r.Groups, hasMember)
}

// hasAnnouncedResponder reports whether the message is for a service import, or for a stream of a spoke cluster.
func (m *Message) hasAnnouncedResponder() bool {
	isImport := func(s *Sub) bool { return s.Through != nil }
	isOfSpoke := func(g Group) bool { return strings.HasPrefix(g.Name, SpokeGroupPrefix) }
	return slices.ContainsFunc(m.matches.Plain, isImport) || slices.ContainsFunc(m.matches.Groups, isOfSpoke)
}

// captured reports whether the message is for a stream or the API of this cluster.
func (m *Message) captured() bool {
	home := func(s *Sub) bool { return s.Home && s.Conn == 0 && s.Through == nil }
	return !m.SkipHome && (slices.ContainsFunc(m.matches.Plain, home) || m.matches.groupNamed(HomeGroup) != nil)
}

// goesBeside reports whether a subscription that is not behind e might answer the message.
func (m *Message) goesBeside(e Egress) bool {
	r, groups := m.matches, 0
	for i := range r.Groups {
		if name := r.Groups[i].Name; name != HubGroup && m.Names(name) {
			groups++
		}
	}

	mayAnswer := func(s *Sub) bool { return !s.observes() && (s.Origin == "" || s.Origin != string(m.Origin)) }
	here := func(s *Sub) bool { return (e.Leaf == 0 || s.Conn != e.Leaf) && mayAnswer(s) }
	there := func(s *Sub) bool { return s.remote.peer != e.Server && mayAnswer(s) }
	return groups > e.Groups || slices.ContainsFunc(r.Plain, here) || slices.ContainsFunc(r.Remotes, there)
}

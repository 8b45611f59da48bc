package subs

import "slices"

// SendAnswer is Send for a message with AnswersLink. A leaf node may have given that link up and connected to another server, before this
// server has noticed. Both links then have interest in the reply subject, and the message takes only the one on which the publish came.
func (r *router) SendAnswer(to []byte, m *Message) int {
	own := r.contestedInterest(to, m)
	if own == nil || r.tooDeep() {
		return r.Send(to, m)
	}

	m.To = to
	m.DeliverTo(own)
	m.Origin = []byte(own.Origin) // no message returns to its origin, on any server
	return 1 + r.Send(to, m)
}

// contestedInterest returns the interest of m.AnswersLink in a subject, if another server has such interest from the same origin. Patterns
// that observe everything do not count, since the servers of a spoke cluster share their origin too.
func (r *router) contestedInterest(to []byte, m *Message) *Sub {
	result := r.index.lookup(to, quickMax)
	if result == nil {
		return nil
	}
	at := slices.IndexFunc(result.Plain, func(s *Sub) bool { return s.Link && s.Conn == m.AnswersLink && !s.observes() })
	if at < 0 {
		return nil
	}

	own := result.Plain[at]
	if !slices.ContainsFunc(result.Remotes, func(s *Sub) bool { return s.Origin == own.Origin && !s.observes() }) {
		return nil
	}
	return own
}

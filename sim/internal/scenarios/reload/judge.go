package reload

import "slices"

// record is what the operator has done and the users have seen. Times are virtual nanoseconds.
type record struct {
	// loads are the configurations of each server, in order.
	loads         [][]load
	messages      []*message
	subscriptions []*subscription
	pings         []ping
}

// load is a start or a reload of a server.
type load struct {
	at     int64
	grants [users]grant
}

// act is something that a user has sent to a server.
type act struct {
	user, server int
	at           int64
}

type message struct {
	act
	subject int
}

type ping struct {
	act
	until    int64
	answered bool
	// disturbed says that a fault has touched its connection or its server.
	disturbed bool
}

type subscription struct {
	act
	subject    int
	connection uint64
	confirmed  bool
	// received are the messages that came, and due those that had to have come, if they were permitted.
	received, due []arrival
}

type arrival struct {
	message *message
	at      int64
}

// holds reports whether a test of a user's grant held at some moment, and at all moments, from an act until a time.
func (r *record) holds(a act, until int64, test func(grant) bool) (sometimes, always bool) {
	loads := r.loads[a.server]
	always = true
	for i, l := range loads {
		replaced := i+1 < len(loads) && loads[i+1].at < a.at
		if l.at > until || replaced {
			continue
		}
		ok := test(l.grants[a.user])
		sometimes, always = sometimes || ok, always && ok
	}
	return sometimes, always
}

func present(g grant) bool                  { return !g.removed }
func (m *message) publishable(g grant) bool { return !g.removed && !g.denyPublish[m.subject] }
func (m *message) visible(g grant) bool     { return !g.removed && !g.denySubscribe[m.subject] }

type reporter func(at int64, class, format string, args ...any)

// judge reports what no order of the reloads and the acts explains.
func (r *record) judge(wrong reporter) {
	for _, sub := range r.subscriptions {
		r.judgeReceived(sub, wrong)
		r.judgeDue(sub, wrong)
	}

	for _, p := range r.pings {
		if known, _ := r.holds(p.act, p.until, present); p.answered && !known {
			wrong(p.until, "reload-keeps-user", "node %d answers %s, who was removed", p.server, userName(p.user))
		}

		// The news of a removal may still have been under way when the PING was sent.
		_, neverRemoved := r.holds(act{user: p.user, server: p.server}, p.until, present)
		if !p.answered && neverRemoved && !p.disturbed {
			wrong(p.until, "reload-disconnects", "node %d has closed the connection of %s", p.server, userName(p.user))
		}
	}
}

func (r *record) judgeReceived(sub *subscription, wrong reporter) {
	for _, got := range sub.received {
		m := got.message
		if permitted, _ := r.holds(m.act, got.at, m.publishable); !permitted {
			wrong(got.at, "reload-permits", "node %d let %s publish to %s", m.server, userName(m.user), subjectName(m.subject))
		}
		if permitted, _ := r.holds(act{sub.user, sub.server, m.at}, got.at, m.visible); !permitted {
			wrong(got.at, "reload-permits", "node %d let %s see %s", sub.server, userName(sub.user), subjectName(m.subject))
		}
	}
}

func (r *record) judgeDue(sub *subscription, wrong reporter) {
	for _, due := range sub.due {
		m := due.message

		// A denial ends a subscription to that subject for good, and filters a wildcard only while it lasts.
		listening := sub.act
		if sub.subject == wildcard {
			listening.at = m.at
		}
		_, visible := r.holds(listening, due.at, m.visible)
		_, publishable := r.holds(m.act, due.at, m.publishable)

		received := slices.ContainsFunc(sub.received, func(got arrival) bool { return got.message == m })
		if visible && publishable && !received {
			wrong(due.at, "reload-denies", "node %d kept a message on %s from %s, who subscribes to %s",
				sub.server, subjectName(m.subject), userName(sub.user), subjectName(sub.subject))
		}
	}
}

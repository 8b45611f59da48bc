package reload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// violation begins the errors that are about permissions.
const violation = "Permissions Violation"

// record is what the operator has done and the users have seen. Times are virtual nanoseconds.
type record struct {
	// loads are the configurations of each server, in order.
	loads         [][]load
	messages      []*message
	subscriptions []*subscription
	pings         []ping
	refusals      []refusal
	outcomes      []outcome
	reads         []read
	// openPulls are the teller's pull requests that have got no result, and have not explained a withheld delivery yet.
	openPulls []*act
	// stored are the messages that the owner of each account has found in its stream.
	stored [accounts][]arrival
}

// load is a start or a reload of a server.
type load struct {
	at     int64
	grants [users]grant
	powers powers
}

// act is something that a user has sent to a server.
type act struct {
	user, server int
	at           int64
}

type message struct {
	act
	subject int
	// handledAt is a time by which its server had handled it, or 0 if that is unknown.
	handledAt int64
}

// refusal is a violation of permissions that a server has reported at some time from the act until its arrival.
type refusal struct {
	act
	until int64
	text  string
}

// read is a request for stored messages that a server has granted or refused at some time from the act until the answer arrived.
type read struct {
	act
	until int64
	// selected is a subject, or wildcard.
	selected int
	granted  bool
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
	// forGet is set for the inbox of a get, to which the rules apply as they were at the time of the request.
	forGet bool
	// received are the messages that came, and due those that had to have come, if they were permitted.
	received, due []arrival
}

func (s *subscription) got(m *message) bool {
	return slices.ContainsFunc(s.received, func(a arrival) bool { return a.message == m })
}

type arrival struct {
	message *message
	at      int64
}

// holds reports whether a rule held for a user at some moment, and at all moments, from an act until a time.
func (r *record) holds(a act, until int64, test rule) (sometimes, always bool) {
	return r.loaded(a, until, func(l *load) bool { return test(l.grants[a.user]) })
}

// loaded is holds for any property of the configuration.
func (r *record) loaded(a act, until int64, test func(*load) bool) (sometimes, always bool) {
	loads := r.loads[a.server]
	always = true
	for i, l := range loads {
		replaced := i+1 < len(loads) && loads[i+1].at < a.at
		if l.at > until || replaced {
			continue
		}
		ok := test(&loads[i])
		sometimes, always = sometimes || ok, always && ok
	}
	return sometimes, always
}

// mayHaveEntered reports whether the sender of a message that has arrived was allowed to get it into an account.
func (r *record) mayHaveEntered(got arrival, into account) bool {
	m := got.message
	until := min(got.at, cmp.Or(m.handledAt, got.at))
	permitted, _ := r.holds(m.act, until, publishes(m.subject, into))
	return permitted
}

// explains reports whether the subject of a refusal was forbidden to the user.
func (r *record) explains(f refusal) bool {
	if strings.Contains(f.text, deletion) || strings.Contains(f.text, lockedKey) {
		return true
	}
	names := func(action string, subject int) bool {
		return strings.Contains(f.text, fmt.Sprintf("%s to %q", action, subjectName(subject)))
	}
	forbidden, _ := r.holds(f.act, f.until, func(g grant) bool {
		for subject := range subjects {
			if g.denyPublish[subject] && names("Publish", subject) || g.denySubscribe[subject] && names("Subscription", subject) {
				return true
			}
		}
		return false
	})
	return forbidden
}

type reporter func(at int64, class, format string, args ...any)

// judge reports what no order of the reloads and the acts explains.
func (r *record) judge(wrong reporter) {
	for _, sub := range r.subscriptions {
		r.judgeReceived(sub, wrong)
		r.judgeDue(sub, wrong)
	}

	for a := range accounts {
		for _, got := range r.stored[a] {
			if m := got.message; !r.mayHaveEntered(got, a) {
				wrong(got.at, "reload-permits", "node %d let %s store %s in the account %v", m.server, userName(m.user), subjectName(m.subject), a)
			}
		}
	}
	for _, f := range r.refusals {
		if !r.explains(f) {
			wrong(f.until, "reload-denies", "node %d refused %s something that is allowed: %s", f.server, userName(f.user), f.text)
		}
	}
	for _, d := range r.reads {
		r.judgeRead(d, wrong)
	}
	for _, o := range r.outcomes {
		sometimes, always := r.loaded(o.act, o.until, func(l *load) bool { return o.allowed(l.powers) })
		if o.permitted && !sometimes {
			wrong(o.until, "reload-permits", "node %d has allowed %s, without the right to do so", o.server, o.what)
		}
		if !o.permitted && always {
			wrong(o.until, "reload-denies", "node %d has not allowed %s, in spite of the right to do so", o.server, o.what)
		}
	}

	for _, p := range r.pings {
		if known, _ := r.holds(p.act, p.until, present); p.answered && !known {
			wrong(p.until, "reload-keeps-user", "node %d answers %s, who was removed", p.server, userName(p.user))
		}

		// The news of a removal or a move may still have been under way when the PING was sent.
		firstAccount := r.loads[p.server][0].grants[p.user].account
		_, stayed := r.holds(act{user: p.user, server: p.server}, p.until, memberOf(firstAccount))
		if !p.answered && stayed && !p.disturbed {
			wrong(p.until, "reload-disconnects", "node %d has closed the connection of %s", p.server, userName(p.user))
		}
	}
}

func (r *record) judgeRead(d read, wrong reporter) {
	sometimes, always := r.holds(d.act, d.until, reads(d.selected))
	if d.granted && !sometimes {
		wrong(d.until, "reload-permits", "node %d let %s read %s from the stream", d.server, userName(d.user), subjectName(d.selected))
	}
	if !d.granted && always {
		wrong(d.until, "reload-denies", "node %d refused to let %s read %s from the stream", d.server, userName(d.user), subjectName(d.selected))
	}
}

func (r *record) judgeReceived(sub *subscription, wrong reporter) {
	for _, got := range sub.received {
		m := got.message
		// A consumer also delivers messages that are older than the subscription.
		listening := act{user: sub.user, server: sub.server, at: max(m.at, sub.at)}
		if sub.forGet {
			listening.at = sub.at
		}
		published, permitted := false, false
		for a := range accounts {
			entered := r.mayHaveEntered(got, a)
			visible, _ := r.holds(listening, got.at, sees(m.subject, a))
			published, permitted = published || entered, permitted || entered && visible
		}

		switch {
		case !published:
			wrong(got.at, "reload-permits", "node %d let %s publish to %s", m.server, userName(m.user), subjectName(m.subject))
		case !permitted:
			wrong(got.at, "reload-permits", "node %d let %s see a message of %s on %s",
				sub.server, userName(sub.user), userName(m.user), subjectName(m.subject))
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
		permitted := false
		for a := range accounts {
			_, visible := r.holds(listening, due.at, sees(m.subject, a))
			_, published := r.holds(m.act, due.at, publishes(m.subject, a))
			permitted = permitted || visible && published
		}

		if permitted && !sub.got(m) {
			wrong(due.at, "reload-denies", "node %d kept a message on %s from %s, who subscribes to %s",
				sub.server, subjectName(m.subject), userName(sub.user), subjectName(sub.subject))
		}
	}
}

// Package reload is the scenario in which an operator changes users and their permissions, and reloads one server after another, while
// these users publish and subscribe. What counts for a client is what its own server has loaded:
//
//   - No message arrives that its sender may not publish, or its receiver may not see, also through a subscription from before the reload.
//   - What is permitted arrives at the subscribers on the same server, whatever else a reload changes.
//   - A user who was removed, or moved to another account, loses its connection. Without faults, nobody else does.
//   - A server reports a violation of permissions only for what is forbidden.
//   - A get, a pull request or a new consumer is refused if it selects a subject that its user may not see.
//
// Most runs have two accounts. The same rules then hold for what streams store and consumers deliver (streams.go), and no user can borrow
// the rights of another by naming a subject (vault.go and linked.go), by a header field or an ack (ledger.go), or by answering its own
// request (counter.go). A reload also applies to the requests that a user has yet to answer (porter.go).
package reload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"weir/node"
	"weir/node/broker/exports"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/spec/assert"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "reload", PerMille: 150,
	Excludes: []scenario.Condition{scenario.Blackout}, // its verdict is only about stored messages
	Draw:     draw,
	Prepare:  prepare,
	Start:    start,
}

const (
	// users is more than the servers of most clusters, so that some share one.
	users    = 4
	subjects = 3
	// wildcard stands for a subscription to all subjects.
	wildcard = -1
)

func userName(user int) string { return fmt.Sprint("user", user) }

func subjectName(subject int) string {
	if subject == wildcard {
		return "reload.*"
	}
	return fmt.Sprint("reload.", subject)
}

func draw(d *scenario.Draw) {
	d.Script = d.Spread(d.Rand.Between(20, 60))
	// Some single servers have only the global account, as small installations do. A cluster that grows could not replicate the streams.
	small := scenario.SingleServer(d.Plan) && d.Rand.Chance(500)
	if !small && !scenario.Growth(d.Plan) {
		d.Values["partner"] = 1
		if d.Plan.Plant == "" {
			d.Values["porter"] = 1
		}
	}
}

// hasPartner reports whether the run has two accounts, with streams.
func hasPartner(e *scenario.Env) bool { return e.Values["partner"] != 0 }

// run is the operator and the users.
type run struct {
	*scenario.Env
	record
	// file is the configuration that all servers share. Each reads it when it starts or is reloaded.
	file    [users]grant
	powers  powers
	clients [users]scenario.Client
	// flushedAt is when each user has sent the last PING that was answered.
	flushedAt [users]int64

	// owners and workers are unrestricted. The workers share a server, so that it handles the acks of both accounts.
	owners, workers [accounts]scenario.Client
	attempts        int
}

func firstFile(e *scenario.Env) (file [users]grant) {
	if hasPartner(e) {
		file[users-1].account = partner
	}
	return file
}

// prepare has the servers begin with all users. A reload at the start of the scenario would miss one that is paused.
func prepare(e *scenario.Env) {
	e.World.Configure(func(_ int, c *node.Config) {
		c.Engine.Auth = e.World.Authenticator(usersOf(firstFile(e), powers{}, hasPartner(e))...)
		if hasPartner(e) {
			addAccount(&c.Engine, shop.String())
			addAccount(&c.Engine, partner.String())
			c.Engine.Shared = append(c.Engine.Shared, powers{}.sharing()...)
		}
	})
}

func start(e *scenario.Env) scenario.Running {
	s := &run{Env: e, file: firstFile(e), record: record{loads: make([][]load, e.World.Machines())}}
	for server := range s.loads {
		s.loads[server] = []load{{grants: s.file}} // that of prepare
	}
	e.World.Configure(s.configure)
	for user := range users {
		s.clients[user] = e.Connect(userName(user))
		s.clients[user].OnError(func(text string) { s.noteError(user, text) })
	}

	running := e.Run(s.story)
	running.Judge = func() { s.judge(e.WrongAt) }
	if hasPartner(e) {
		running.ReadBack = func() { checkLinked(e) }
	}
	return running
}

func (s *run) story() {
	var agents *ledger
	if hasPartner(s.Env) {
		s.World.ExpectViolations(deletion, openKey)
		s.createStreams()
		agents = s.openLedger()
	}
	for r := range s.PacedSteps() {
		s.step(r)
		if agents != nil {
			agents.step(r)
		}
	}

	// Users who stayed removed would dial for the rest of the run.
	for user := range users {
		s.file[user].removed = false
	}
	s.reloadAll()
	if hasPartner(s.Env) {
		s.checkStreams()
	}
}

// configure gives a server the users of the file.
func (s *run) configure(server int, c *node.Config) {
	c.Engine.Auth = s.World.Authenticator(usersOf(s.file, s.powers, hasPartner(s.Env))...)
	if hasPartner(s.Env) {
		isOwn := func(a exports.Account) bool { return a.Name == shop.String() || a.Name == partner.String() }
		c.Engine.Shared = append(slices.DeleteFunc(c.Engine.Shared, isOwn), s.powers.sharing()...)
	}
	s.loads[server] = append(s.loads[server], load{at: s.World.Now(), grants: s.file, powers: s.powers})
}

func (s *run) reloadAll() {
	for server := range s.World.Machines() {
		s.World.Reload(server)
	}
}

func (s *run) step(r *keyed.Rand) {
	if r.Chance(400) {
		s.edit(r)
	}
	if hasPartner(s.Env) {
		s.serve()
		if r.Chance(200) {
			s.ackAcrossAccounts()
		}
	}

	for user, c := range s.clients {
		if c.Connection() == 0 {
			continue
		}
		if r.Chance(150) {
			s.subscribe(user, keyed.Pick(r, wildcard, r.Below(subjects)), r.Chance(300))
		}
		if r.Chance(400) {
			s.publish(user, r.Below(subjects))
		}
		if hasPartner(s.Env) {
			s.useStreams(user, r)
		}
	}
}

// edit changes one user in the file.
func (s *run) edit(r *keyed.Rand) {
	g := grant{removed: r.Chance(100)}
	for subject := range subjects {
		g.denyPublish[subject], g.denySubscribe[subject] = r.Chance(200), r.Chance(200)
	}
	if hasPartner(s.Env) && r.Chance(400) {
		g.account = partner
	}
	s.file[r.Below(users)] = g
	s.reloadSoon(r)
}

// reloadSoon reloads the servers before the next step, each at another time.
func (s *run) reloadSoon(r *keyed.Rand) {
	for server := range s.World.Machines() {
		delay := int64(r.Below(int(s.EveryMillis)+1)) * 1_000_000
		s.At(s.World.Now()+delay, func() { s.World.Reload(server) })
	}
}

// flush sends a PING on the connection of a user, records the outcome, and calls answered after the PONG.
func (s *run) flush(user int, answered func()) {
	c := s.clients[user]
	connection, p := c.Connection(), ping{act: s.act(user)}
	c.Flush(func() {
		p.until, p.answered = s.World.Now(), c.Connection() == connection
		p.disturbed = c.Disturbed()
		s.pings = append(s.pings, p)
		if p.answered {
			s.flushedAt[user] = max(s.flushedAt[user], p.at)
			answered()
		}
	})
}

// noteError records an -ERR that is about permissions. The server has sent it after its last PONG.
func (s *run) noteError(user int, text string) {
	if strings.Contains(text, violation) {
		since := act{user: user, server: s.clients[user].Server(), at: s.flushedAt[user]}
		s.refusals = append(s.refusals, refusal{act: since, until: s.World.Now(), text: text})
	}
}

// arrivalOf returns the arrival, at this moment, of the message with a payload.
func (s *run) arrivalOf(payload []byte) arrival {
	number, err := strconv.Atoi(string(payload))
	assert.True(err == nil, "only numbers are published")
	return arrival{s.messages[number], s.World.Now()}
}

func (s *run) act(user int) act {
	return act{user: user, server: s.clients[user].Server(), at: s.World.Now()}
}

// subscribe adds a subscription, which may be the only member of a queue group.
func (s *run) subscribe(user, subject int, inQueue bool) {
	c := s.clients[user]
	sub := &subscription{act: s.act(user), subject: subject, connection: c.Connection()}
	s.subscriptions = append(s.subscriptions, sub)

	sid, queue := strconv.Itoa(len(s.subscriptions)), ""
	if inQueue {
		queue = "queue" + sid
	}
	c.QueueSubscribe(sid, subjectName(subject), queue, func(a *scenario.Answer) {
		sub.received = append(sub.received, s.arrivalOf(a.Payload))
	})
	s.flush(user, func() { sub.confirmed = true })
}

// publish sends a message. Once the server has handled it, a PONG to a subscriber on the same server cannot overtake it.
func (s *run) publish(user, subject int) {
	m := &message{act: s.act(user), subject: subject}
	s.clients[user].Publish(scenario.Request{Subject: subjectName(subject), Body: fmt.Append(nil, len(s.messages))})
	s.messages = append(s.messages, m)

	listeners := slices.DeleteFunc(slices.Clone(s.subscriptions), func(sub *subscription) bool {
		matches := sub.subject == wildcard || sub.subject == subject
		return !matches || !sub.confirmed || sub.server != m.server
	})
	s.flush(user, func() {
		m.handledAt = s.World.Now()
		for _, sub := range listeners {
			if s.clients[sub.user].Connection() == sub.connection {
				s.flush(sub.user, func() { sub.due = append(sub.due, arrival{m, s.World.Now()}) })
			}
		}
	})
}

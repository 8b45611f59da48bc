package features

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"slices"

	"weir/model/header"
	"weir/model/subject"
	"weir/node"
	"weir/node/auth"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/spec/assert"
)

// CheckedReadsRow has two users with check_reads share a stream. Each user may read its own area of subjects, neither may read the vault,
// and reloads open and close the lobby for both. Every message has a mark that names its area, in its subject, its id and its payload.
//
//   - No user receives a mark that its server has forbidden it throughout the request. No fault excuses that.
//   - Unless a fault touches the request, a forbidden request gets a refusal, and a permitted read gets its message.
//   - A refused pull causes no delivery.
//   - In the end, a watcher of the whole stream gets every message of its user's area that the owner reads.
var CheckedReadsRow = scenario.Row{
	Name: "checked-reads", PerMille: 100,
	Excludes: []scenario.Condition{
		scenario.Growth, scenario.Blackout,
		// These have their own list of users.
		func(p *plan.Plan) bool { return p.Scenario("reload") != nil || p.Scenario("mailboxes") != nil },
	},
	Draw: func(d *scenario.Draw) { d.Script = d.Spread(d.Rand.Between(20, 50)) },
	Prepare: func(e *scenario.Env) {
		e.World.Configure(func(_ int, c *node.Config) { c.Engine.Auth = e.World.Authenticator(checkedLogins(false)...) })
	},
	Start: startCheckedReads,
}

const vault, lobby = "vault", "lobby"

var (
	checkedNames = []string{"alice", "bob"}
	privateAreas = []string{"alice", "bob", vault, lobby}
	privateMark  = regexp.MustCompile(`mark-([a-z]+)-\d+`)
)

func areaFilter(area string) string { return "private." + area + ".*" }

func checkedLogins(lobbyOpen bool) (users []auth.User) {
	for _, name := range checkedNames {
		config := auth.PermissionsConfig{CheckReads: true}
		config.Subscribe.Allow = []string{"_I.*.*", "_INBOX_" + name + ".>", "private-feed", areaFilter(name)}
		if lobbyOpen {
			config.Subscribe.Allow = append(config.Subscribe.Allow, areaFilter(lobby))
		}
		permissions, err := auth.NewPermissions(config)
		assert.True(err == nil, "the permissions are valid")
		users = append(users, auth.User{Name: name, Password: name, Permissions: permissions})
	}
	return users
}

// checkedReads is the owner of the stream, who is also the operator.
type checkedReads struct {
	script
	env   *scenario.Env
	users []*checkedUser
	// firstSeq has the sequence of a message of each area, and sentAt the time at which each mark was first published.
	firstSeq map[string]uint64
	sentAt   map[string]int64
	// lobbyOpen is what the configuration file says. openUntil has, for each server, the time until which it has had the lobby open.
	lobbyOpen bool
	openUntil map[int]int64
}

type checkedUser struct {
	scenario.Client
	name    string
	watches int
}

func startCheckedReads(e *scenario.Env) scenario.Running {
	s := &checkedReads{
		script: script{client: e.Connect("")}, env: e,
		firstSeq: map[string]uint64{}, sentAt: map[string]int64{}, openUntil: map[int]int64{},
	}
	e.World.Configure(s.configure)
	for _, name := range checkedNames {
		s.users = append(s.users, &checkedUser{Client: e.Connect(name), name: name})
	}

	config := object{"name": "PRIVATE", "subjects": []string{"private.>"}, "allow_direct": true, "num_replicas": e.Plan.SafeReplicas()}
	steps := []func(func()){
		ensure(s.client, "STREAM.CREATE.PRIVATE", "%s", encodeObject(config)),
		ensureConsumer(s.client, "PRIVATE.vault", never, `,"filter_subject":"`+areaFilter(vault)+`"`),
		func(done func()) {
			feed := object{"durable_name": "feed", "ack_policy": "none", "deliver_subject": "private-feed"}
			s.call(privateConsumer("CREATE.PRIVATE.feed", feed), 0, func(*reply) { done() })
		},
	}
	for _, area := range privateAreas {
		steps = append(steps, func(done func()) {
			s.call(s.newMessage(area), 0, func(r *reply) {
				s.firstSeq[area] = r.Seq
				done()
			})
		})
	}
	steps = append(steps, func(done func()) { e.EachStep(s.step, done) }, s.whenSteady, s.checkVault, s.compareWatchers)

	scenario.InTurn(steps, func() { s.finished = true })
	return scenario.Running{Done: s.Done}
}

// configure gives a server that starts or reloads the users of the file.
func (s *checkedReads) configure(server int, c *node.Config) {
	c.Engine.Auth = s.env.World.Authenticator(checkedLogins(s.lobbyOpen)...)
	if s.lobbyOpen {
		s.openUntil[server] = math.MaxInt64
	} else {
		s.openUntil[server] = min(s.openUntil[server], s.client.Now())
	}
}

func (s *checkedReads) newMessage(area string) scenario.Request {
	mark := fmt.Sprintf("mark-%s-%d", area, len(s.sentAt))
	s.sentAt[mark] = s.client.Now()
	return scenario.Request{Subject: "private." + area + "." + mark, Header: header.Append(nil, header.MsgID, mark), Body: []byte(mark)}
}

func (s *checkedReads) step(r *keyed.Rand) {
	if r.Chance(200) {
		s.lobbyOpen = !s.lobbyOpen
	}
	s.env.World.Reload(r.Below(s.env.World.Machines()))
	if s.client.Connection() != 0 {
		s.client.Once(s.newMessage(keyed.Pick(r, privateAreas...)), func(*scenario.Answer) {})
	}

	for i, u := range s.users {
		if u.Connection() == 0 {
			continue
		}
		u.Subscribe("feed", "private-feed", func(a *scenario.Answer) { s.inspectDelivery(u, a) })
		if r.Chance(50) {
			s.watch(u, func(*scenario.Answer) {}, func(*scenario.Answer) {})
		}
		other := s.users[1-i].name
		s.ask(u, keyed.Pick(r, s.readsOf(u.name)...), "its message", hasMark)
		s.ask(u, keyed.Pick(r, s.readsOf(other)...), "a refusal", isReadRefusal)
		s.ask(u, keyed.Pick(r, s.readsOf(lobby)...), "a message or a refusal", hasMark, isReadRefusal)
		s.ask(u, keyed.Pick(r, s.forbiddenRequests(u.name)...), "a refusal", isReadRefusal)
	}
}

// ask sends a request, whose answer has to pass one of the tests.
func (s *checkedReads) ask(u *checkedUser, request scenario.Request, want string, tests ...func(*scenario.Answer) bool) {
	sent := u.Now()
	u.Once(request, func(a *scenario.Answer) {
		if a == nil {
			return // the checker of all requests decides whether a fault explains that
		}
		s.inspect(u, a, sent)

		passes := slices.ContainsFunc(tests, func(test func(*scenario.Answer) bool) bool { return test(a) })
		s.expect(passes || u.Disturbed() || s.cannotCheck(u, a), "checked-answer", "%s sent %s %s and got %.300q, want %s",
			u.name, request.Subject, request.Body, visibleBytes(a), want)
	})
}

// cannotCheck reports whether an answer is the refusal of a server that has reason to doubt that the leader checks reads.
func (s *checkedReads) cannotCheck(u *checkedUser, a *scenario.Answer) bool {
	return u.Server()+1 == s.env.Plan.Cluster.Bare && bytes.Contains(visibleBytes(a), []byte("check_reads needs JetStream"))
}

// inspect reports each mark in a message that the user's server has forbidden it ever since a time.
func (s *checkedReads) inspect(u *checkedUser, a *scenario.Answer, since int64) {
	for _, match := range privateMark.FindAllSubmatch(visibleBytes(a), -1) {
		area := string(match[1])
		lobbyWasOpen := area == lobby && s.openUntil[u.Server()] >= since
		if area != u.name && !lobbyWasOpen {
			u.Wrong("checked-leak", "%s has received %s in %.300q", u.name, match[0], visibleBytes(a))
			return
		}
	}
}

// inspectDelivery is inspect for a push consumer. A reload must stop the messages that are published after it.
func (s *checkedReads) inspectDelivery(u *checkedUser, a *scenario.Answer) {
	s.inspect(u, a, s.sentAt[string(a.Payload)])
}

// watch creates a consumer without filters. created gets the response, or nil. The user must be connected.
func (s *checkedReads) watch(u *checkedUser, each, created func(*scenario.Answer)) {
	u.watches++
	name := fmt.Sprint(u.name, u.watches)
	inbox := "_INBOX_" + u.name + "." + name
	u.Subscribe(name, inbox, func(a *scenario.Answer) {
		s.inspectDelivery(u, a)
		each(a)
	})
	config := object{"ack_policy": "none", "deliver_subject": inbox, "mem_storage": true, "num_replicas": 1}
	u.Once(privateConsumer("CREATE.PRIVATE."+name, config), created)
}

func (s *checkedReads) checkVault(done func()) {
	s.call(apiRequest("CONSUMER.INFO.PRIVATE.vault", nil), 0, func(r *reply) {
		s.expect(r.Delivered == response.SeqPair{}, "checked-pull", "the consumer that nobody may pull from has delivered %+v", r.Delivered)
		done()
	})
}

// compareWatchers lets each user watch the stream until it has all the messages of its area that the owner reads.
func (s *checkedReads) compareWatchers(done func()) {
	stored := map[string][]string{}
	note := func(r *reply) {
		area := subject.Token(r.Message.Subject, 1)
		stored[area] = append(stored[area], string(r.Message.Data))
	}
	var watchers []func(func())
	for _, u := range s.users {
		watchers = append(watchers, func(done func()) { s.awaitMarks(u, stored[u.name], done) })
	}
	s.readAll("PRIVATE", 1, note, func() { scenario.Together(watchers, done) })
}

// awaitMarks makes new watchers until one has received all the marks. If none does, the run fails because the scenario does not end.
func (s *checkedReads) awaitMarks(u *checkedUser, marks []string, done func()) {
	missing := slices.Clone(marks)
	receive := func(a *scenario.Answer) {
		missing = slices.DeleteFunc(missing, func(mark string) bool { return mark == string(a.Payload) })
	}
	var await func(polls int)
	await = func(polls int) {
		switch {
		case len(missing) == 0:
			done()
		case polls == 0:
			s.awaitMarks(u, marks, done)
		default:
			s.poll(func() { await(polls - 1) })
		}
	}
	created := func(a *scenario.Answer) {
		if a != nil && s.cannotCheck(u, a) {
			done()
			return
		}
		await(8)
	}
	u.WhenReady(func() { s.watch(u, receive, created) })
}

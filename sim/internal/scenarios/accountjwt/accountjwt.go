// Package accountjwt is the scenario in which an operator pushes new JWTs of two accounts, while their users log in, publish and
// subscribe. What counts for a client is what is in force on its own server:
//
//   - A user who is revoked, has expired, or has lost its signing key or its account cannot log in, and loses its connections. So does a
//     user whose role changes. No account has more connections on a server than its limit.
//   - No message reaches another account unless the server of the importing client has the export, the import and a valid activation.
//   - Nobody else is refused or disconnected, and every permitted message arrives once, whatever else a push changes.
//   - When the faults have ended, a push reaches every server.
//
// A server that trusts an operator admits no other users, so the seed's clients could not use it. The scenario therefore starts servers of
// its own, as many as the seed has, and strikes them with faults of its own.
package accountjwt

import (
	"fmt"
	"math"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{Name: "jwt", PerMille: 170, Draw: draw, Start: start}

// faultRate names the value of the plan that says how many of a thousand steps begin a fault.
const faultRate = "faults_per_mille"

var faultKinds = []string{
	plan.FaultCrash, plan.FaultCrash, plan.FaultStop, plan.FaultReset,
	plan.FaultPause, plan.FaultPartition, plan.FaultGray, plan.FaultSessions,
}

func draw(d *scenario.Draw) {
	d.Script = d.Spread(d.Rand.Between(12, 32))
	d.EveryMillis = int64(d.Rand.Between(100, 400)) // JWTs count whole seconds, so several have to pass
	d.Values[faultRate] = keyed.Pick[int64](d.Rand, 0, 100, 250)
}

// Durations in virtual nanoseconds.
const (
	second = int64(time.Second)
	// raceWindow is the time within which the servers apply a push, and the users publish, so that the two overtake each other.
	raceWindow = int64(3 * time.Millisecond)
	// routeDelay is more than a message or a subscription needs to reach another server while there are no faults.
	routeDelay = int64(20 * time.Millisecond)
	// startTime is what the servers get to start and to connect to each other.
	startTime = 30 * second
)

// run is the servers, the operator and the users.
type run struct {
	record
	env   *scenario.Env
	sites *world.Sites
	world *world.World

	operator  *operator
	resolvers []resolver
	// logins are the JWTs that the users have now, and current their latest connections. The operator is user 0 of the system account.
	logins  [accounts][users]*login
	current [accounts][users]*connection
	timers  []func()
}

func start(e *scenario.Env) scenario.Running {
	s := newRun(e)
	s.awaitServers()
	for _, step := range e.Steps {
		s.step(keyed.Key(step).Rand(e.Name))
	}
	s.awaitRecovery()
	s.checkAgreement(e.World.Key().Rand("jwt at rest"))

	switch violation, refused := s.world.Invariants.Violated(), s.world.Refused(); {
	case violation != nil:
		e.Wrong(violation.Class, "%s", violation.Detail)
	case refused != nil:
		e.Wrong("refuses-to-start", "%v", refused)
	default:
		s.judge(s.wrong)
	}
	return scenario.Running{}
}

func newRun(e *scenario.Env) *run {
	servers := max(e.Plan.Nodes, 1)
	s := &run{
		record:    record{loads: make([][]load, servers), faultsFrom: math.MaxInt64},
		env:       e,
		sites:     e.World.NewSites(e.World.Key()),
		operator:  newOperator(e.World.Key()),
		resolvers: make([]resolver, servers),
	}
	for server := range s.resolvers {
		s.resolvers[server].stored = s.operator.latest
	}

	s.world = s.sites.Add(world.SiteConfig{Name: "jwt", Servers: servers, Configure: s.configure}, s)
	s.world.OnClaims(s.takePush)
	return s
}

// wrong reports a finding. The servers have a time of their own, which only the text can tell.
func (s *run) wrong(at int64, class, format string, args ...any) {
	s.env.Wrong(class, "after %v of the scenario, %s", time.Duration(at), fmt.Sprintf(format, args...))
}

func (s *run) now() int64 { return s.sites.Now() }

func (s *run) sleep(nanos int64) { s.sites.RunUntil(s.now()+nanos, func() bool { return false }) }

// after runs f later, while the run sleeps.
func (s *run) after(nanos int64, f func()) {
	s.world.After(s.now()+nanos, 0, uint64(len(s.timers)))
	s.timers = append(s.timers, f)
}

// Timer implements world.Clients.
func (s *run) Timer(_, token uint64) { s.timers[token]() }

func (s *run) awaitServers() {
	s.sites.RunUntil(startTime, func() bool { return s.world.Up() == len(s.resolvers) })
	s.sleep(second)
}

func (s *run) step(r *keyed.Rand) {
	if r.Chance(int(s.env.Values[faultRate])) {
		s.strike(r)
	}
	for server := range s.resolvers {
		s.expireActivations(server)
	}

	// The operator also repeats pushes, so that a server which has missed some skips versions.
	tenant := r.Below(tenants)
	if r.Chance(700) {
		s.operator.issue(tenant, s.operator.latest[tenant].changed(r, s.now()/second), s.now())
	}
	s.push(tenant)

	s.reconnect(r, system, 0)
	for account := range tenants {
		for user := range users {
			s.reconnect(r, account, user)
		}
	}
	s.exchangeMessages(r)
	s.sleep(s.env.EveryMillis * int64(time.Millisecond))
}

// strike begins a fault on one server.
func (s *run) strike(r *keyed.Rand) {
	f := plan.TransientFaults(r, faultKinds, time.Second)[0]

	// Without JetStream there is no leader to aim at, and no disk work for a crash to wait for.
	f.Leads = 0
	f.Nodes = 1 << r.Below(len(s.resolvers))
	if f.Kind == plan.FaultCrash {
		f.On = ""
	}

	s.faultsFrom = min(s.faultsFrom, s.now())
	s.world.Inject(f)
}

// reconnect may move a user to another server, or log in one that has no connection, with its old JWT or a new one.
func (s *run) reconnect(r *keyed.Rand, account, user int) {
	c := s.current[account][user]
	connected := c != nil && c.link.Alive()
	if connected && !r.Chance(50) {
		return
	}
	if c != nil {
		s.world.Hangup(c.link)
	}

	if s.logins[account][user] == nil || r.Chance(300) {
		fresh := credentials{account: account, user: user, issued: s.now() / second}
		if account != system && r.Chance(200) {
			fresh.expires = fresh.issued + int64(r.Between(1, 3))
		}
		s.logins[account][user] = s.operator.loginOf(fresh)
	}
	if c == nil || r.Chance(500) {
		s.current[account][user] = s.dial(s.logins[account][user], r.Below(len(s.resolvers)), r.Chance(300))
	}
}

// exchangeMessages lets some users publish. Afterwards every connection sends a PING, whose PONG none of those messages may follow.
func (s *run) exchangeMessages(r *keyed.Rand) {
	for _, c := range s.connections {
		if !c.usable() {
			continue
		}
		if c.account != system && r.Chance(500) {
			m := &message{from: c, channel: r.Below(channels)}
			s.after(int64(r.Below(int(raceWindow))), func() { s.publish(m) })
		}
		s.after(2*routeDelay, func() { s.ping(c) })
	}
}

func (s *run) awaitRecovery() {
	if s.faultsFrom <= s.now() {
		s.sleep(int64(plan.RecoveryTime))
	}
	s.faultsUntil = s.now()
}

// checkAgreement pushes both accounts once more. Then every user tries every server, and the checker holds all to the same JWTs.
func (s *run) checkAgreement(r *keyed.Rand) {
	operator := s.operator.loginOf(credentials{account: system})
	s.current[system][0] = s.dial(operator, r.Below(len(s.resolvers)), false)
	s.sleep(routeDelay)

	for tenant := range tenants {
		s.operator.issue(tenant, s.operator.latest[tenant].account, s.now())
		s.push(tenant)
	}
	s.sleep(2 * routeDelay)
	for server := range s.resolvers {
		if s.resolvers[server].stored != s.operator.latest {
			s.wrong(s.now(), "jwt-push-lost", "node %d has not got a push, although all servers are healthy", server)
		}
	}

	for tenant := range tenants {
		for user := range users {
			l := s.logins[tenant][user]
			if l == nil { // shrinking has removed every step
				continue
			}
			for server := range s.resolvers {
				s.dial(l, server, false)
			}
		}
	}
	s.sleep(2 * routeDelay)
	s.exchangeMessages(r)
	s.sleep(3 * routeDelay)
}

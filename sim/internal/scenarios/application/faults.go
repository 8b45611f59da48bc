package application

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/plan"
	"weir/sim/question"
	"weir/sim/trace"
	"weir/sim/world"
)

// serverState is what faults have done to a server.
type serverState struct {
	// struckUntil is when its last fault ends, or 0 if it has had none.
	struckUntil time.Duration
	// stopping is the time until which it shuts down or is down after that.
	stopping time.Duration
	// blocked counts its routes that carry nothing.
	blocked int
	// delays are those of its present faults of the kind SlowNetwork.
	delays []time.Duration
}

// resolve returns the servers that a target means at this moment. A role is never one of the taken servers, or one that a fault holds.
func (r *run) resolve(of *stream, target string, taken []int, draws *keyed.Rand) (servers []int) {
	if number, err := strconv.Atoi(target); err == nil {
		return []int{number - 1}
	}

	stream := of.StreamName()
	leader, term := r.World.Invariants.StreamLeader(stream)
	for i, s := range r.servers {
		free := s.struckUntil <= max(r.now(), 0) && !slices.Contains(taken, i) && r.World.Invariants.Replica(i, stream) != nil
		leads := i == leader && term > 0
		if target == question.All || free && leads == (target == question.Leader) {
			servers = append(servers, i)
		}
	}
	if target != question.Follower || len(servers) == 0 {
		return servers
	}

	// Faults of followers that come one after the other mean different servers, as in a rolling restart.
	spared := slices.DeleteFunc(slices.Clone(servers), func(i int) bool { return r.servers[i].struckUntil > 0 })
	if len(spared) > 0 {
		servers = spared
	}
	return []int{keyed.Pick(draws, servers...)}
}

func (r *run) missTarget(f *question.Fault, why string) {
	r.note("the %v found no target: %s", f, why)
	r.tell(r.now(), "fault", "%s finds no target: %s", f.Kind, why)
}

func (r *run) targetDraws(f *question.Fault) *keyed.Rand {
	return r.World.Key().Rand("targets", uint64(f.At))
}

// targets returns the servers that a fault can strike now, and reports each target that it cannot.
func (r *run) targets(f *question.Fault) (servers []int) {
	of := r.streams[r.q.StreamOf(f)]
	// Numbers sort before roles, so that a role means another server.
	draws := r.targetDraws(f)
	for _, target := range slices.Sorted(slices.Values(f.Targets)) {
		found := r.resolve(of, target, servers, draws)
		if len(found) == 0 {
			r.missTarget(f, fmt.Sprintf("%s had no %s that was free of faults", of.Name, target))
		}
		if f.Kind == question.Disconnect && slices.ContainsFunc(found, r.hasClients) {
			// "all" has found its target if any server has clients.
			found = slices.DeleteFunc(found, func(server int) bool { return !r.hasClients(server) })
		}
		for _, server := range found {
			if why := r.immunity(f.Kind, server); why != "" {
				r.missTarget(f, why)
			} else {
				servers = append(servers, server)
			}
		}
	}
	slices.Sort(servers)
	return servers
}

func (r *run) hasClients(server int) bool {
	return slices.ContainsFunc(r.clients, func(c *client) bool { return c.Connection() != 0 && c.Server() == server })
}

// immunity returns why a kind of fault cannot strike a server now, or "".
func (r *run) immunity(kind string, server int) string {
	w := r.World
	switch {
	case slices.Contains([]string{question.Partition, question.SlowNetwork, question.SlowDisk, question.FullDisk}, kind):
		return ""
	case !w.Runs(server) || r.now() < r.servers[server].stopping:
		return "a server was already down"
	case !w.Responds(server) && (kind == question.Pause || kind == question.Restart):
		return "a server was already paused"
	case kind == question.Wipe && !w.Expendable(server):
		return "the other servers could not have replaced the disk"
	case kind == question.Disconnect && !r.hasClients(server):
		return "a server had no clients"
	}
	return ""
}

// announce records a fault that has found its victims, and returns how long it lasts.
func (r *run) announce(f *question.Fault, text string, metRequest bool) (lasts time.Duration) {
	r.tell(r.now(), "fault", "%s", text)
	r.Trace.Add(trace.Fault, 0, 0, []byte(text))
	if f.Kind != question.Disconnect {
		lasts = max(cmp.Or(f.For, r.q.Duration-f.At).Truncate(time.Millisecond), time.Millisecond) // as in a plan.Fault
		r.after(lasts, func() {
			r.tell(r.now(), "fault", "%s ends", text)
			r.Trace.Add(trace.FaultEnd, 0, 0, []byte(text))
		})
	}

	r.answer.Struck++
	if metRequest {
		r.answer.Met++
	}
	return lasts
}

// markLeaders notes whose leaders a fault with the target "leader" is about to strike.
func (r *run) markLeaders(f *question.Fault, servers []int) {
	for i, s := range r.streams {
		leader, term := r.World.Invariants.StreamLeader(s.StreamName())
		struck := term > 0 && slices.Contains(servers, leader)
		// If the fault has missed the stream that it means, another note says so.
		s.leaderTried = s.leaderTried || struck || i == r.q.StreamOf(f)
	}
}

// noteSparedLeaders warns of streams that look immune only because their leaders were on other servers.
func (r *run) noteSparedLeaders() {
	anyTried := slices.ContainsFunc(r.streams, func(s *stream) bool { return s.leaderTried })
	for _, s := range r.streams {
		if anyTried && !s.leaderTried {
			r.note(`the target "leader" never struck the leader of %s; add a fault with "of: %s"`, s.Name, s.Name)
		}
	}
}

// killWorkers prefers the workers that hold a message, because the death of an idle one shows little.
func (r *run) killWorkers(f *question.Fault) {
	var victims []*worker
	for _, g := range r.streams[r.q.StreamOf(f)].consumers {
		running := slices.DeleteFunc(slices.Clone(g.consumer.workers), func(w *worker) bool { return w.puller == nil })
		slices.SortStableFunc(running, func(a, b *worker) int { return len(b.queue) - len(a.queue) })
		victims = append(victims, running[:min(len(running), cmp.Or(f.Count, g.Count))]...)
	}
	if len(victims) == 0 {
		r.missTarget(f, "no worker was running")
		return
	}

	var names []string
	for _, w := range victims {
		names = append(names, w.name)
	}
	r.Trace.CountFault("killed workers")
	busy := slices.ContainsFunc(victims, func(w *worker) bool { return len(w.queue) > 0 })
	lasts := r.announce(f, "kill of "+strings.Join(names, ", "), busy)
	for _, w := range victims {
		if w.g.Work == 0 {
			r.note(`%s needs no time for a message, so its workers never die with one; set "work"`, r.q.ClientName(w.g.index))
		}
		w.kill(lasts)
	}
}

func (r *run) strike(f *question.Fault) {
	if f.Kind == question.KillWorkers {
		r.killWorkers(f)
		return
	}
	servers := r.targets(f)
	if slices.Contains(f.Targets, question.Leader) {
		r.markLeaders(f, servers)
	}
	if len(servers) == 0 {
		return
	}

	lasts := r.announce(f, f.Kind+" of "+serverNames(servers), r.underWay())
	r.struck = append(r.struck, period{r.now(), r.now() + lasts})
	if r.mayLoseData(f.Kind) {
		r.World.Invariants.Waive(excuse.InvariantsAfterBlackout)
		r.note("the settings allow a %s to lose data, so Raft's rules and linearizability were not checked after it", f.Kind)
	}
	if f.Kind == question.Partition {
		r.Trace.CountFault(plan.FaultPartition)
		r.blockRoutes(servers, routesResumeAfter(lasts))
	}
	for _, server := range servers {
		s := &r.servers[server]
		s.struckUntil = max(s.struckUntil, r.now()+lasts)
		r.strikeServer(f, server, lasts)
	}
}

// mayLoseData reports whether the question's settings let a kind of fault destroy what a server has acknowledged. The invariants assume that
// servers remember, and would end the run before the clients can count their loss.
func (r *run) mayLoseData(kind string) bool {
	inMemory := r.q.Servers == 1 && slices.ContainsFunc(r.streams, func(s *stream) bool { return s.Storage == "memory" })
	async := slices.ContainsFunc(r.streams, func(s *stream) bool { return s.PersistMode == "async" })
	switch kind {
	case question.PowerCut:
		return inMemory || async || r.q.SyncInterval > 0
	case question.Kill:
		return inMemory || async
	default:
		return inMemory && kind == question.Restart
	}
}

func (r *run) strikeServer(f *question.Fault, server int, lasts time.Duration) {
	w, s := r.World, &r.servers[server]
	inject := func(kind, disk string) {
		w.Strike(plan.Fault{Kind: kind, Disk: disk, Nodes: 1 << server, DurMillis: lasts.Milliseconds()})
	}

	switch f.Kind {
	case question.PowerCut:
		r.tellDeadConnections(server)
		w.PowerOffSilently(server, lasts)
	case question.Kill:
		inject(plan.FaultCrash, memfs.KeepAll.String())
	case question.Restart:
		s.stopping = r.now() + lasts
		inject(plan.FaultStop, "")
	case question.Wipe:
		inject(plan.FaultWipe, "")
	case question.FullDisk:
		inject(plan.FaultNoSpace, "")
	case question.Pause:
		inject(plan.FaultPause, "")
		r.timeOutRoutes(server, lasts)
	case question.Disconnect:
		r.Trace.CountFault(plan.FaultReset)
		w.Disconnect(server)
	case question.SlowDisk:
		r.Trace.CountFault(plan.FaultSlow)
		w.SlowDisk(server, world.Slowdown{From: w.Now(), Until: w.Now() + int64(lasts), Calls: world.AllDiskCalls, Delay: f.By})
	case question.SlowNetwork:
		r.Trace.CountFault(plan.FaultGray)
		s.delays = append(s.delays, f.By)
		r.delayRoutes(server)
		r.after(lasts, func() {
			i := slices.Index(s.delays, f.By)
			s.delays = slices.Delete(s.delays, i, i+1)
			r.delayRoutes(server)
		})
	}
}

// routesResumeAfter returns for how long a partition keeps servers apart. A route resumes only with TCP's next retransmission, unless the
// servers close it before that and dial again.
func routesResumeAfter(partition time.Duration) time.Duration {
	return max(partition, min(network.Retransmission(partition), network.RouteTimeout+time.Millisecond))
}

// blockRoutes separates servers from the others for a time. If there are no others, it separates them from each other.
func (r *run) blockRoutes(servers []int, lasts time.Duration) {
	for a := range r.servers {
		for b := range a {
			if len(servers) < len(r.servers) && slices.Contains(servers, a) == slices.Contains(servers, b) {
				continue
			}
			mend := r.World.BlockRoute(a, b)
			r.servers[a].blocked++
			r.after(lasts, func() {
				mend()
				r.servers[a].blocked--
			})
		}
	}
}

// timeOutRoutes lets the other servers give up their routes to a server that stays paused.
func (r *run) timeOutRoutes(server int, pause time.Duration) {
	if r.q.Servers == 1 || pause <= network.RouteTimeout {
		return
	}
	r.after(network.RouteTimeout, func() {
		if r.World.Runs(server) && !r.World.Responds(server) {
			r.World.CloseRoutes(server)
			r.blockRoutes([]int{server}, pause-network.RouteTimeout)
		}
	})
}

// delayRoutes gives each route of a server the longest delay of its two ends.
func (r *run) delayRoutes(server int) {
	for other := range r.servers {
		if other != server {
			delays := slices.Concat([]time.Duration{0}, r.servers[server].delays, r.servers[other].delays)
			r.World.DelayRoute(server, other, slices.Max(delays))
		}
	}
}

// serverNames returns a text such as "servers 1, 3".
func serverNames(servers []int) string {
	var numbers []string
	for _, server := range servers {
		numbers = append(numbers, strconv.Itoa(server+1))
	}
	if len(servers) == 1 {
		return "server " + numbers[0]
	}
	return "servers " + strings.Join(numbers, ", ")
}

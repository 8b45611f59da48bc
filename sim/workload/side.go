package workload

import (
	"weir/sim/internal/devices"
	"weir/sim/internal/graph"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/world"
	"weir/transport/wire"
)

// startSideStreams starts the streams of the plan that exercise one feature each.
func (l *Workload) startSideStreams() {
	admin := sideClient{l.admin()}
	for i := range l.plan.Queues {
		l.Queues = append(l.Queues, scenario.StartQueue(admin, &l.plan.Queues[i]))
	}
	l.Batches = scenario.StartBatches(admin, l.plan.Batches)
	for i, c := range l.singleClients {
		l.awaited = append(l.awaited, scenario.StartSingleClient(sideClient{c}, l.plan, &l.plan.Solos[i]))
	}
	l.Lives = scenario.StartTTLStream(admin, l.plan.Lives)
	l.Move = scenario.StartMove(admin, l.plan.Move)
	l.Schedules = scenario.StartSchedules(admin, l.plan.Schedules)
	l.Counters = scenario.StartCounters(admin, l.plan.Counters)
	l.awaited = append(l.awaited, scenario.StartJobs(admin, l.plan.Jobs), scenario.StartBackup(admin, l.plan.Backup))
	scenario.StartRandomConfig(admin, l.plan.Medley)
	if l.plan.Pipeline != nil {
		l.awaited = append(l.awaited, scenario.StartPipeline(l.connect(), l.plan))
	}
	if l.plan.Bounds != nil {
		l.awaited = append(l.awaited, scenario.StartBounds(l.connect(), l.plan))
	}
	if l.plan.PubSub != nil {
		scenario.StartPubSub([]scenario.Client{l.connect(), l.connect(), l.connect()}, l.plan)
	}
	if s := l.plan.Sourcing; s != nil {
		l.awaited = append(l.awaited, scenario.StartSourcing(l.connectAs(s.Account()), l.connect(), l.plan))
	}
	if l.plan.Objects != nil {
		l.awaited = append(l.awaited, scenario.StartObjects(l.connect(), l.plan))
	}
	if l.plan.MQTT != nil {
		l.awaited = append(l.awaited, devices.Start(l.connect(), l.dialMQTT, l.plan))
	}
	if l.plan.Quiet != nil {
		l.awaited = append(l.awaited, scenario.StartQuiet(l.connect(), l.plan.Quiet))
	}
	if l.plan.Graph != nil {
		l.awaited = append(l.awaited, graph.Start(l.graphEnv(), l.plan))
	}
	if l.plan.Async != nil {
		l.awaited = append(l.awaited, scenario.StartAsync(l.connect(), l.plan.Async, l.world.Crashes))
	}
}

func (l *Workload) graphEnv() graph.Env {
	env := graph.Env{Connect: func(account string) graph.Client { return l.connectAs(account) }, LastRestart: l.world.LastRestart}
	if l.plan.Nodes > 1 && l.plan.Graph.Replicas == 1 {
		for node := range l.plan.Nodes {
			if node+1 != l.plan.Cluster.Bare {
				env.Tags = append(env.Tags, world.Name(node))
			}
		}
	}
	return env
}

// RoundTrip dismisses all clients, and then backs up, deletes and restores the streams. It returns a function that reports whether that
// has ended.
func (l *Workload) RoundTrip() (done func() bool) {
	for _, c := range l.clients {
		c.dismiss()
	}
	return scenario.StartRoundTrip(l.connect(), l.plan).Done
}

// LastByte is like RoundTrip for a disk that fills up.
func (l *Workload) LastByte() (done func() bool) {
	for _, c := range l.clients {
		c.dismiss()
	}
	return scenario.StartLastByte(l.connect(), l.world, l.plan.LastByte).Done
}

// connect adds a client for a side stream that needs a connection of its own.
func (l *Workload) connect() sideClient { return l.connectAs("") }

// connectAs is like connect for the user of an account; "" is the global account.
func (l *Workload) connectAs(user string) sideClient {
	c := &client{load: l, index: len(l.clients), user: user, checksItself: true}
	l.clients = append(l.clients, c)
	c.dial()
	return sideClient{c}
}

// readSideStreams reads back the side streams other than queues, then calls done.
func (l *Workload) readSideStreams(done func()) {
	scenario.InTurn([]func(func()){l.Batches.Read, l.Lives.Read, l.Schedules.Read, l.Counters.Read, l.Move.Read}, done)
}

// awaitQueues sets done once all queues are drained and all awaited side streams have ended.
func (l *Workload) awaitQueues(begun int64, done *bool) {
	busy := false
	for _, q := range l.Queues {
		q.Settled = q.Done()
		busy = busy || !q.Settled
	}
	for _, s := range l.awaited {
		busy = busy || !s.Done()
	}
	if busy && (!l.world.Rotten() || l.world.Now()-begun < rottenDrainMax) {
		l.later(func() { l.awaitQueues(begun, done) })
		return
	}
	*done = true
}

// ReadQueues reads back the queues, and sets done when it has finished.
func (l *Workload) ReadQueues(done *bool) {
	var reads []func(func())
	for _, q := range l.Queues {
		reads = append(reads, q.ReadBack)
	}
	scenario.InTurn(reads, func() { *done = true })
}

// sideClient implements scenario.Client.
type sideClient struct{ *client }

func (s sideClient) Now() int64              { return s.load.world.Now() }
func (s sideClient) Rotten() bool            { return s.load.world.Rotten() }
func (s sideClient) Key() keyed.Key          { return s.load.world.Key() }
func (s sideClient) Steady() bool            { return s.load.steady }
func (s sideClient) Incarnation() uint32     { return s.link.Life() }
func (s sideClient) At(time int64, f func()) { s.load.at(time, f) }
func (s sideClient) Later(f func())          { s.load.later(f) }
func (s sideClient) WhenReady(f func())      { s.whenReady(f) }

func (s sideClient) Wrong(class, format string, args ...any) { s.load.wrong(class, format, args...) }

func (s sideClient) Ask(r scenario.Request, done func(*scenario.Answer)) {
	s.ask(request{subject: r.Subject, header: r.Header, body: r.Body}, func(m *message) { done(answerOf(m)) })
}

func (s sideClient) Once(r scenario.Request, done func(*scenario.Answer)) {
	s.whenReady(func() {
		s.request(request{subject: r.Subject, header: r.Header, body: r.Body, wait: r.Wait}, func(m *message) { done(answerOf(m)) })
	})
}

func (s sideClient) Publish(r scenario.Request) {
	s.whenReady(func() {
		s.publishOnly(&wire.Msg{Subject: []byte(r.Subject), Reply: []byte(r.Reply), Header: r.Header, Payload: r.Body})
	})
}

func (s sideClient) Respond(to *scenario.Answer, body string) {
	s.out = wire.AppendPub(s.out, &wire.Msg{Subject: to.Reply, Payload: []byte(body)})
}

func (s sideClient) Subscribe(sid, subject string, each func(*scenario.Answer)) {
	s.QueueSubscribe(sid, subject, "", each)
}

func (s sideClient) QueueSubscribe(sid, subject, queue string, each func(*scenario.Answer)) {
	if s.streams[sid] == nil {
		s.streams[sid] = func(m *message) { each(answerOf(m)) }
		s.out = wire.AppendSub(s.out, []byte(subject), []byte(queue), []byte(sid))
	}
}

func (s sideClient) Unsubscribe(sid string, limit int) {
	if s.streams[sid] != nil {
		s.out = wire.AppendUnsub(s.out, []byte(sid), limit)
		s.flush()
	}
}

func (s sideClient) Flush(done func()) { s.whenReady(func() { s.ping(done) }) }
func (s sideClient) Server() int       { return s.link.Machine() }

func (s sideClient) Connection() uint64 {
	if !s.connected {
		return 0
	}
	return s.dials
}

func (s sideClient) Pull(p scenario.Pull, done func(*scenario.Answer)) {
	s.whenReady(func() {
		s.pull(&p, func(m *message) { p.Each(answerOf(m)) }, func(m *message) { done(answerOf(m)) })
	})
}

func answerOf(m *message) *scenario.Answer {
	if m == nil {
		return nil
	}
	return &scenario.Answer{Status: m.status, Reply: m.reply, Header: m.header, Payload: m.payload}
}

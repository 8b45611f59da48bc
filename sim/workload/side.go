package workload

import (
	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/transport/wire"
)

// add connects the client of a scenario.
func (l *Workload) add(c *client, streams *reach) sideClient {
	c.load, c.index, c.checksItself = l, len(l.clients), true
	l.clients = append(l.clients, c)
	c.dial()
	return sideClient{c, l.tasks, streams}
}

// sideClient implements scenario.Client.
type sideClient struct {
	*client
	*tasks
	reach *reach
}

func (s sideClient) Now() int64              { return s.load.world.Now() }
func (s sideClient) Disturbed() bool         { return s.disturbed }
func (s sideClient) Excuse(name excuse.Name) { s.load.trace.CountExcuse(name) }
func (s sideClient) Key() keyed.Key          { return s.load.world.Key() }
func (s sideClient) Steady() bool            { return s.load.steady }
func (s sideClient) Incarnation() uint32     { return s.link.Life() }
func (s sideClient) At(time int64, f func()) { s.load.at(time, f) }
func (s sideClient) Later(f func())          { s.load.later(f) }
func (s sideClient) WhenReady(f func())      { s.whenReady(f) }

func (s sideClient) Rotten() bool {
	rotten := s.load.world.Damaged(s.reach.has)
	if rotten {
		s.load.trace.SwitchOff(excuse.ScenariosAfterCorruption)
	}
	return rotten
}

func (s sideClient) Disconnected(servers uint64, since int64) bool {
	return s.load.world.Disconnection(servers, since-s.load.settleTime()) != ""
}

func (s sideClient) KeptLeader(stream string, since int64) bool {
	w := s.load.world
	catalog := w.Invariants.NewestCatalog()
	if catalog == nil || catalog.Stream("$G", stream) == nil {
		return false
	}
	service := w.Invariants.ServiceOf(catalog.Stream("$G", stream).Group)
	settled := since - s.load.settleTime()
	return service.Leader >= 0 && service.ElectedAt <= since && w.Disturbance(w.ServersSince(settled), settled) == ""
}

func (s sideClient) Wrong(class, format string, args ...any) {
	s.load.wrong(class, format, args...)
}

func (s sideClient) Ask(r scenario.Request, done func(*scenario.Answer)) {
	s.reach.note(r.Subject)
	s.ask(request{subject: r.Subject, header: r.Header, body: r.Body}, func(m *message) { done(answerOf(m)) })
}

func (s sideClient) Once(r scenario.Request, done func(*scenario.Answer)) {
	s.reach.note(r.Subject)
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
	s.record(request{subject: string(to.Reply), body: []byte(body)}, nil)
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

func (s sideClient) OnError(each func(text string)) { s.onError = each }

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
	return &scenario.Answer{Status: m.status, Subject: m.subject, Reply: m.reply, Header: m.header, Payload: m.payload}
}

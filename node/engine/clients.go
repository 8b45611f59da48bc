package engine

import (
	"bytes"

	"weir/node/api"
	"weir/node/broker"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/route"
	"weir/node/session"
	"weir/spec/ident"
)

// clients adapts the engine to broker.World.
type clients struct{ e *Engine }

var _ broker.World = clients{}

// Now implements broker.World.
func (c clients) Now() event.Time { return c.e.now }

// WorkFor implements broker.World.
func (c clients) WorkFor(a *broker.Account) {
	if a == nil {
		c.e.workFor(nil)
		return
	}
	c.e.meter.admit(c.e.accounts[a.Number()])
}

// Settled implements broker.World.
func (c clients) Settled(server ident.Server, done func()) {
	q := &api.Question{What: barrierQuery, Server: server, WaitNanos: interestNanos}
	backend(c).Ask(q, func([]byte) { done() })
}

// Log implements broker.World.
func (c clients) Log(level event.Level, text string) { c.e.logf(level, text) }

// Serve implements broker.Monitor.
func (c clients) Serve(a *broker.Account) {
	seen := accountView(c.e.accounts[a.Number()])
	c.e.view.Serve(a.Number(), &seen)
}

// Opened implements broker.Monitor.
func (c clients) Opened() { c.e.view.Opened() }

// Connected implements broker.Monitor.
func (c clients) Connected(s *session.Session) { c.e.view.Connected(s) }

// Closed implements broker.Monitor.
func (c clients) Closed(s *session.Session) (slow bool) { return c.e.view.Closed(s) }

// Captured implements broker.JetStream: it proposes the message to the stream. Everything about it is decided when it is applied, in the
// order of the log.
func (c clients) Captured(stream ident.Group, m *route.Message) bool {
	if m.Stream != 0 {
		c.e.meter.generated(c.e.groups.Get(m.Stream))
	}
	g := c.e.groups.Get(stream)
	if g != nil && m.Trace != nil {
		return c.capturedTraced(g, m)
	}
	return g != nil && c.e.publish(g, m)
}

// Requested implements broker.JetStream.
func (c clients) Requested(a *broker.Account, m *route.Message) bool {
	var path requestPath
	if bytes.HasPrefix(m.Subject, apiPrefix) {
		path.client = c.e.broker.Describer(m.From)
	}
	return c.e.dispatchRequest(c.e.accounts[a.Number()], m, path)
}

// listening holds JetStream's internal subscriptions and interest watches. Tokens are never reused.
type listening struct {
	lastToken uint64
	listeners map[uint64]func(m *route.Message) bool
	watchers  map[uint64]func(interested bool)
}

// subscribe calls take for each message that matches pattern, until unsubscribe is called with the token.
func (e *Engine) subscribe(a *groups.Account, pattern string, take func(m *route.Message) bool) (token uint64) {
	e.lastToken++
	e.listeners[e.lastToken] = take
	a.Listen(e.lastToken, pattern)
	return e.lastToken
}

func (e *Engine) unsubscribe(token uint64) {
	delete(e.listeners, token)
	e.broker.Unlisten(token)
}

// Heard implements broker.JetStream.
func (c clients) Heard(token uint64, m *route.Message) bool { return c.e.listeners[token](m) }

// watch calls told when a subject gains or loses interest, until unwatch is called with the token. It also returns the current state.
func (e *Engine) watch(a *groups.Account, w *route.Watch, told func(interested bool)) (token uint64, interested bool) {
	e.lastToken++
	e.watchers[e.lastToken] = told
	w.Token = e.lastToken
	return w.Token, a.Watch(w)
}

// unwatch cancels a watch. Unknown tokens are ignored.
func (e *Engine) unwatch(token uint64) {
	delete(e.watchers, token)
	e.broker.Unwatch(token)
}

// InterestChanged implements broker.JetStream.
func (c clients) InterestChanged(token uint64, interested bool) { c.e.watchers[token](interested) }

package broker

import (
	"slices"

	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/wire"
)

// backlog is client input that takes too long for one step: a message with a huge fanout, or many that are expensive to route. It is
// processed in order, in slices between which other clients are served. The connection is not read meanwhile, so a backlog never exceeds
// one read.
type backlog struct {
	fanout *subs.Fanout  // a message that has not reached all of its subscriptions; nil without one
	inputs []event.Input // later inputs, with copied operations
}

func (b *backlog) waits() bool { return b.fanout != nil || len(b.inputs) > 0 }

// routingMax is the number of subscriptions that one client's messages may touch in one step: about four milliseconds of work.
const routingMax = 2 * subs.FanoutMax

// handle carries out operations of a client, and returns how many: the others have to wait.
func (b *Broker) handle(c *client, ops []wire.Op, result *auth.AuthResult) int {
	c.session.Login().SetAuthResult(result)
	n := c.handle(ops)
	b.reportConnected(c)

	// A client that has been sent away may subscribe before it notices. Nothing can be written to its connection any more.
	if c.parted && len(c.session.Subs()) > 0 {
		b.keepInboxes(c)
		b.mail.interestChanged()
	}
	return n
}

// reportConnected tells the monitor, once, that a client's CONNECT has been accepted.
func (b *Broker) reportConnected(c *client) {
	if !c.reported && c.session.Connected() {
		c.reported = true
		b.handlers.Monitor.Connected(c.session)
	}
}

// handle carries out operations, and returns how many: the others have to wait.
func (c *client) handle(ops []wire.Op) int {
	table, before := c.session.Table(), uint64(0)
	if table != nil {
		before = table.Work()
	}
	for i := range ops {
		remainder := c.session.Handle(&ops[i])
		if remainder != nil {
			c.backlog.fanout = remainder
		}
		if now := c.session.Table(); now != table { // after CONNECT the client may be in another account
			table, before = now, now.Work()
		}
		if c.backlog.fanout != nil || table != nil && (table.Work()-before > uint64(routingMax) || table.Crowded()) {
			return i + 1
		}
	}
	return len(ops)
}

// hold adds an input to the backlog of a client.
func (c *client) hold(in event.Input) {
	ops := in.Ops
	in.Ops = make([]wire.Op, len(ops))
	for i := range ops {
		in.Ops[i] = ops[i].Clone()
	}
	c.backlog.inputs = append(c.backlog.inputs, in)
}

// fallBehind schedules a client's backlog for the following steps.
func (b *Broker) fallBehind(id ident.Conn, c *client) {
	c.session.Read(event.Paused)
	b.behind = append(b.behind, id)
	b.armBacklogs()
}

func (b *Broker) armBacklogs() {
	if b.timers.behind == 0 && len(b.behind) > 0 {
		b.timers.behind = b.step.Mono + 1
	}
}

// drainClient processes a slice of one client's backlog, round robin.
func (b *Broker) drainClient() {
	b.timers.behind = 0
	id := b.behind[0]
	b.behind = slices.Delete(b.behind, 0, 1)
	c := b.clients[id] // a client is kept until its backlog is done
	b.handlers.Scheduler.Admit(c.session.Identity().Account)
	switch {
	case c.backlog.fanout == nil:
		b.nextInput(id, c)
	case !c.backlog.fanout.Continue():
		c.backlog.fanout = nil
	}
	switch {
	case c.backlog.waits():
		b.behind = append(b.behind, id)
	case b.clients[id] == c:
		c.backlog = backlog{}
		c.session.Read(event.Resumed)
		b.arm(id, c)
	}
	b.armBacklogs()
}

// nextInput carries out the first input of a backlog, or as much of it as fits into a step.
func (b *Broker) nextInput(id ident.Conn, c *client) {
	in := &c.backlog.inputs[0]
	done := b.handle(c, in.Ops, in.Judgement)
	in.Judgement = nil
	in.Ops = in.Ops[done:]
	if len(in.Ops) > 0 {
		return
	}
	last := *in
	*in = event.Input{}
	c.backlog.inputs = c.backlog.inputs[1:]
	switch last.Kind {
	case event.Refused:
		c.session.Fail(last.Failure)
	case event.Closed:
		b.disconnect(id, last.Reason)
	}
}

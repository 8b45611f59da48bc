package mirror

import (
	"slices"

	"weir/spec/ident"
)

// task is work that the leader of a stream does at an origin. lifecycle.go has its states. There are four kinds:
//
//	follower with a mirrorRole  copies the origin of a mirror                              follower.go, mirror.go
//	follower with a sourceRole  copies one source                                          follower.go, source.go
//	releaser                    removes from work queues what ended sources have copied    release.go
//	departure                   tells an external origin that a mirror or source has ended departure.go
type task interface {
	life() *lifecycle
	// ask sends the next request, or repeats the open one.
	ask(c *Copier)
	// cleanUp frees what a task holds when it ends.
	cleanUp(c *Copier)
}

// requester is a task whose requests have tokens. A departure is not one, because it uses the JetStream API.
type requester interface {
	task
	// receive handles a response to the open request.
	receive(c *Copier, r *response)
	// misdirected reports whether the open request has gone to a former origin, or to a former leader.
	misdirected(c *Copier) bool
	// serverLost handles the loss of the server that has the open request.
	serverLost(c *Copier)
}

// followers returns the tasks of a stream that copy messages.
func (c *Copier) followers(group ident.Group) (all []*follower) {
	for _, t := range c.tasks[group] {
		if f, ok := t.(*follower); ok {
			all = append(all, f)
		}
	}
	return all
}

// bySource indexes the followers of a stream.
func (c *Copier) bySource(group ident.Group) map[string]*follower {
	followers := make(map[string]*follower, len(c.tasks[group]))
	for _, f := range c.followers(group) {
		followers[f.source] = f
	}
	return followers
}

// unfollow ends the tasks of a stream that is no longer led here.
func (c *Copier) unfollow(group ident.Group) {
	for _, t := range c.tasks[group] {
		c.end(t)
	}
	delete(c.tasks, group)
}

func (c *Copier) end(t task) {
	c.closeRequest(t)
	t.life().note(dismissed)
	t.cleanUp(c)
}

// request lets a task ask, unless a request is open or messages are still being applied.
func (c *Copier) request(t task) {
	if l := t.life(); l.idle() && !l.hasEnded() {
		t.ask(c)
	}
}

// tick sends a request again whose delay is over, or which had no response for too long.
func (c *Copier) tick(due timer) {
	tasks := c.tasks[due.group]
	at := slices.IndexFunc(tasks, func(t task) bool { return t.life().source == due.source })
	if at < 0 || tasks[at].life().armed != due.at {
		return
	}
	t, l := tasks[at], tasks[at].life()
	if !c.takeAlarm(t) {
		return
	}

	l.note(resumed)
	if f, ok := t.(*follower); ok && f.round.through != 0 {
		c.closeRequest(f) // the position has moved, so the request cannot be repeated
	}
	if l.proposed == 0 && !l.hasEnded() {
		t.ask(c)
	}
}

// receive passes a response to its task. Responses to superseded requests are ignored.
func (c *Copier) receive(from ident.Server, r *response) {
	if t := c.requests[r.token]; t != nil && t.life().to == from {
		t.receive(c, r)
	}
}

// reachable reports whether a request can be sent to the leader of an origin, which is 0 if it is unknown.
func (c *Copier) reachable(leader ident.Server) bool {
	return leader != 0 && (leader == c.config.Server || c.env.Heard(leader) != 0)
}

// hasMoved reports whether the named origin is known to be another group than the one that a task has asked, or to have another leader.
func (c *Copier) hasMoved(l *lifecycle, name string, asked ident.Group) bool {
	origin, leader := c.env.Origin(l.group, name)
	return leader != 0 && (leader != l.to || origin != asked)
}

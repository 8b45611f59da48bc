package mqtt

import (
	"fmt"
	"slices"
	"time"

	"weir/model/rules"
	"weir/node/event"
	"weir/node/mqtt/internal/linkwire"
	"weir/spec/ident"
)

// A working leaf connection changes from session copies to its queue at the log entry that creates the queue. The server of the connection
// cannot tell on which side of that entry a message from a route was logged. It would lose an earlier message that arrives after the change,
// and double a later one that arrives before. So the servers of a cluster log no message of the account while the queue is created:
//
//	the server of the connection                   each other server
//	sends Pause                                    submits no further message
//	                                               routes those that it has submitted, and answers Paused
//	creates the queue, and leaves messages to it
//	sends Resume                                   goes on
//
// That takes two commits. Connections that change at the same time share a pause.

const (
	// PauseStepMax bounds the wait for the answers, and then that for the queue. After it, a few messages may be lost or doubled, which is
	// better than to stop all publishers for one server.
	PauseStepMax = 2 * time.Second
	// PauseMax is how long a server waits for Resume.
	PauseMax = 2*PauseStepMax + time.Second
)

// pauseState is the state of the pause that a link asks for.
//
//	unpaused --mayCreateQueue--> asking --all have answered--> creating --the queues are confirmed--> unpaused
type pauseState uint8

const (
	unpaused pauseState = iota
	asking
	creating
)

// pauses are those that stop the messages of one link.
type pauses struct {
	// The link's own pauses have consecutive numbers. The present state ends at the monotonic time deadline at the latest.
	state    pauseState
	number   uint64
	deadline int64
	// awaited are the servers that have yet to answer. through is the number of the last operation that creates a queue.
	awaited []ident.Server
	through uint64
	// granted are the pauses of other servers, at most one for each.
	granted []grantedPause
}

// grantedPause is a pause that another server has asked for.
type grantedPause struct {
	server ident.Server
	number uint64
	// through is the number of the last operation before the pause. deadline is a monotonic time.
	through  uint64
	deadline int64
	answered bool
}

// paused reports whether the link may submit no message that leaf queues take.
func (l *link) paused() bool { return l.pauses.state != unpaused || len(l.pauses.granted) > 0 }

// mayCreateQueue reports whether the next operation may create the queue of a working connection. If not, the ends are reviewed when it may.
func (l *link) mayCreateQueue() bool {
	s, p := l.service, &l.pauses
	if p.state == creating {
		p.through = l.last() + 1
		return true
	}
	if p.state == asking {
		return false
	}

	for _, peer := range s.Peers.All() {
		if servesJetStream(peer) {
			p.awaited = append(p.awaited, peer.ID)
			s.sendToPeer(peer, &linkwire.Message{Kind: linkwire.Pause, Account: l.name, Attempt: p.number + 1})
		}
	}
	if len(p.awaited) == 0 {
		return true
	}
	p.state, p.deadline = asking, s.Step.Mono+int64(PauseStepMax)
	p.number++
	l.markDirty()
	return false
}

// grantPause handles the Pause of another server.
func (s *Service) grantPause(from ident.Server, m *linkwire.Message) {
	a := s.Accounts.Account(string(m.Account))
	if a == nil || s.links[a.Name()] == nil && s.Groups.Named(a.Name(), StreamName) == nil {
		s.send(from, &linkwire.Message{Kind: linkwire.Paused, Account: m.Account, Attempt: m.Attempt})
		return
	}

	l := s.linkFor(a)
	l.endGrantedPause(from)
	l.pauses.granted = append(l.pauses.granted, grantedPause{server: from, number: m.Attempt, through: l.last(), deadline: s.Step.Mono + int64(PauseMax)})
	l.markDirty()
}

// pauseAnswered handles the Paused of another server. The messages before it may still wait in the broker.
func (l *link) pauseAnswered(from ident.Server, number uint64) {
	l.afterBacklog(func() {
		if p := &l.pauses; p.number == number {
			p.awaited = without(p.awaited, from)
		}
	})
}

// endGrantedPause follows the Resume of another server, or the end of the session with it.
func (l *link) endGrantedPause(server ident.Server) {
	l.endGrantedPauses(func(g grantedPause) bool { return g.server == server })
}

func (l *link) endGrantedPauses(ends func(grantedPause) bool) {
	before := len(l.pauses.granted)
	if l.pauses.granted = slices.DeleteFunc(l.pauses.granted, ends); len(l.pauses.granted) < before {
		l.holds.wakeWaiting()
	}
}

// hasConfirmed reports whether the operations up to a number are confirmed. The number may be that of an epoch which has ended.
func (l *link) hasConfirmed(number uint64) bool { return l.confirmed >= min(number, l.last()) }

// mayAnswer reports whether Paused is due. A server that does not know the version yet would not mark its next messages as queued.
func (l *link) mayAnswer(g grantedPause) bool {
	return !g.answered && l.hasConfirmed(g.through) && l.service.Groups.Version().Has(rules.MQTTLeafQueues)
}

// pauseStepDone reports whether the link's own pause has got what its state waits for.
func (l *link) pauseStepDone() bool {
	p := &l.pauses
	return p.state == asking && len(p.awaited) == 0 || p.state == creating && l.hasConfirmed(p.through)
}

// pausesDue reports whether advancePauses has something to do, apart from timeouts.
func (l *link) pausesDue() bool {
	return l.pauseStepDone() || slices.ContainsFunc(l.pauses.granted, l.mayAnswer)
}

// advancePauses answers and ends the pauses of other servers, and takes the link's own one step further.
func (l *link) advancePauses() {
	s, p := l.service, &l.pauses
	l.endGrantedPauses(func(g grantedPause) bool { return g.deadline <= s.Step.Mono })
	for i, g := range p.granted {
		s.tickAfter(time.Duration(g.deadline - s.Step.Mono))
		if l.mayAnswer(g) {
			p.granted[i].answered = true
			l.afterBacklog(func() { s.send(g.server, &linkwire.Message{Kind: linkwire.Paused, Account: l.name, Attempt: g.number}) })
		}
	}

	switch {
	case p.state == unpaused:
	case !l.pauseStepDone() && s.Step.Mono < p.deadline:
		s.tickAfter(time.Duration(p.deadline - s.Step.Mono))
	case p.state == asking:
		if len(p.awaited) > 0 {
			s.Step.Log(event.Warn, fmt.Sprintf("MQTT: the server %s has not paused in time for a new leaf queue of account %q; a few of its "+
				"messages may be lost or doubled on that leaf connection", p.awaited[0].Short(), l.account.Name()))
		}
		p.state, p.awaited, p.through, p.deadline = creating, nil, 0, s.Step.Mono+int64(PauseStepMax)
		s.leafs.reviewAfter(0) // Service.Flush reviews the ends before it comes here again
	default:
		p.state = unpaused
		l.holds.wakeWaiting()
		for _, peer := range s.Peers.All() {
			if peer.Hello.JetStream {
				s.sendToPeer(peer, &linkwire.Message{Kind: linkwire.Resume, Account: l.name})
			}
		}
	}
}

package mirror

import (
	"weir/spec/assert"
	"weir/spec/ident"
)

// The leader of a stream runs a task for its mirror or for each source, and further tasks that clean up after an update; see task.go.
// All tasks have the same lifecycle:
//
//	           blocked
//	running -----------> stopped
//	   |    <-----------    |
//	   |       resumed      |
//	   +---------+----------+
//	             | dismissed
//	             v      leftProposals
//	           ended -----------------> settling
//	                 <-----------------
//	                   proposalsDecided
//
// A running mirror or source repeats three activities. They are not states of their own, because the last two overlap while one request
// gets several responses (round.go).
//
//	activity  shown by      ends when                                   and then it
//	waiting   idle()        the alarm rings, or the origin is found     asks, or waits again (ask.go)
//	asking    token != 0    a response arrives                          stores it, or asks again if it is empty
//	                        the request fails, or its server is lost    waits, longer after each failure
//	                        the alarm rings, or the leader has changed  asks again
//	storing   proposed > 0  all commands are applied                    asks for the next messages
//	                        a command is refused                        waits, or is blocked if a retry cannot help

// taskState is the state of a task.
type taskState uint8

const (
	// running is the state of a new task.
	running taskState = iota
	// stopped means that nothing can be copied before the stream or its origin changes. The stream's info says why.
	stopped
	// settling means that the task has ended, but may still turn out to have copied messages. The stream's other tasks send no request
	// until that is known; see handover.go.
	settling
	// ended means that the task will never ask again.
	ended
	taskStates // how many there are
)

// taskEvent is something that may change a taskState.
type taskEvent uint8

const (
	// blocked says that the stream's own limits refuse the next message, that a mirror holds messages of an origin that was recreated, or
	// that jobs wait for a consumer (audience.go).
	blocked taskEvent = iota
	// resumed says that another attempt may succeed: the stream has lost messages, was updated or has got a consumer, an origin was created
	// or has elected a leader, or the alarm has rung.
	resumed
	// dismissed says that the stream is no longer led here, that an update has removed the task, or that its work is done.
	dismissed
	// leftProposals says that a task which an update has removed has commands that are not applied yet.
	leftProposals
	// proposalsDecided says that the last of these commands has its result.
	proposalsDecided
	taskEvents // how many there are
)

// transitions maps an event and the current state to the next state.
var transitions = [taskEvents][taskStates]taskState{
	//                 running  stopped  settling  ended
	blocked:          {stopped, stopped, settling, ended},
	resumed:          {running, running, settling, ended},
	dismissed:        {ended, ended, settling, ended},
	leftProposals:    {running, stopped, settling, settling},
	proposalsDecided: {running, stopped, ended, ended},
}

const (
	// requestNanos is how long a request stays open before it is sent again.
	requestNanos = int64(300e9)
	// retryNanos and retryMaxNanos are the first and the longest delay before a request that failed is sent again. Each
	// failure doubles the delay.
	retryNanos    = int64(50e6)
	retryMaxNanos = int64(2e9)
	// failuresMax is the number of failures after which the delay is the longest.
	failuresMax = 10
)

// lifecycle is what all tasks have in common. Only the methods in this file change it.
type lifecycle struct {
	group ident.Group
	// source names the task among those of its stream. It is the index name of a source, and "" for a mirror.
	source string
	state  taskState

	// token identifies the open request, or is 0. to is the server from which the response will come.
	token uint64
	to    ident.Server
	// proposed counts the commands of a mirror or source that are proposed and not applied.
	proposed int

	// alarm is the time at which the request is sent (again), 0: never. armed is the time of the timer for it, which may fire
	// earlier: a busy mirror sends thousands of requests in the life of one timer.
	alarm, armed int64
	failures     int // consecutive failed requests
}

func (l *lifecycle) life() *lifecycle { return l }

// note applies an event and reports whether the state changed.
func (l *lifecycle) note(event taskEvent) (changed bool) {
	before := l.state
	l.state = transitions[event][before]
	return l.state != before
}

// hasEnded reports whether the task was dismissed.
func (l *lifecycle) hasEnded() bool { return l.state == settling || l.state == ended }

// idle reports whether the task waits neither for a response nor for its commands.
func (l *lifecycle) idle() bool { return l.token == 0 && l.proposed == 0 }

// openRequest makes a task wait for the responses of a server to a token.
func (c *Copier) openRequest(r requester, token uint64, to ident.Server) {
	l := r.life()
	l.token, l.to = token, to
	c.requests[token] = r
}

// closeRequest makes a task ignore further responses.
func (c *Copier) closeRequest(t task) {
	l := t.life()
	delete(c.requests, l.token)
	l.token, l.to = 0, 0
}

func (l *lifecycle) noteProposed() { l.proposed++ }

func (l *lifecycle) noteResult() {
	assert.True(l.proposed > 0, "a command that is applied was proposed", uint64(l.group))
	l.proposed--
}

// setAlarm moves the alarm of a task. A timer that fires earlier is left to do so, and then set anew.
func (c *Copier) setAlarm(t task, nanos int64) {
	l := t.life()
	l.alarm = c.step.Mono + nanos
	if l.armed == 0 || l.armed > l.alarm {
		l.armed = l.alarm
		c.timers.Push(timer{l.armed, l.group, l.source})
	}
}

func (l *lifecycle) clearAlarm() { l.alarm = 0 }

// takeAlarm handles the timer of a task, and reports whether the alarm rings.
func (c *Copier) takeAlarm(t task) (rings bool) {
	l := t.life()
	l.armed = 0
	if now := c.step.Mono; l.alarm > now {
		c.setAlarm(t, l.alarm-now)
		return false
	}
	rings = l.alarm != 0
	l.clearAlarm()
	return rings
}

// backOff gives up the open request, if there is one, and makes the task ask again after a delay.
func (c *Copier) backOff(t task) {
	c.closeRequest(t)
	l := t.life()
	delay := min(retryNanos<<min(l.failures, failuresMax), retryMaxNanos)
	l.failures++
	c.setAlarm(t, delay)
}

// noteSuccess makes the next delay the shortest.
func (l *lifecycle) noteSuccess() { l.failures = 0 }

// noteLastingFailure makes the next delay the longest.
func (l *lifecycle) noteLastingFailure() { l.failures = failuresMax }

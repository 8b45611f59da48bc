package engine

import (
	"time"

	"weir/node/event"
	"weir/spec/ident"
)

// The time limits of the stages of a graceful shutdown.
const (
	// LeaveTimeout bounds the transfer of leadership, during which clients are still served.
	LeaveTimeout = 1500 * time.Millisecond
	// PartTimeout is how long clients may take to find another server, and their wills to be published and confirmed.
	PartTimeout = 700 * time.Millisecond
	// LinksTimeout is how long hubs and leaf nodes may take to read what is queued for them.
	LinksTimeout = time.Second
	// AnswerTimeout bounds the wait for responses to requests in flight.
	AnswerTimeout = time.Second
)

// A single server publishes all of its wills again after the restart if any is confirmed too late. So it gets more time for a large fleet.
const (
	// timePerWill is several times what a will costs the processor, which leaves some time for a slow link.
	timePerWill = 500 * time.Microsecond
	// longestWillsTimeout keeps the whole shutdown below ten seconds, the grace period of "docker stop".
	longestWillsTimeout = 6 * time.Second
)

// willsTimeout returns how long a single server may take to publish and confirm that many wills.
func willsTimeout(wills int) time.Duration {
	return min(PartTimeout+time.Duration(wills)*timePerWill, longestWillsTimeout)
}

// StopStage is one stage of a graceful shutdown. The owner of the engine steps the input, half-closes the connections that the broker has
// SentAway, and waits until Done reports true or the timeout has passed. After the stage of event.Shutdown it closes the remaining clients.
type StopStage struct {
	Input   event.InputKind
	Timeout time.Duration
	Done    func(event.Time) bool
}

// StopStages returns the stages of a graceful shutdown that begins now. Leaf connections end after the clients, because they carry the
// clients' last messages and wills.
func (e *Engine) StopStages() []StopStage {
	leave := StopStage{Input: event.Leave, Timeout: LeaveTimeout, Done: e.Left}
	clients := StopStage{Input: event.Part, Timeout: PartTimeout, Done: e.clientsMoved}
	devices := StopStage{Input: event.PartMQTT, Timeout: willsTimeout(e.mqtt.PromptWills()), Done: e.willsPublished}
	links := StopStage{Input: event.PartLinks, Timeout: LinksTimeout, Done: e.linksEnded}
	answers := StopStage{Input: event.Shutdown, Timeout: AnswerTimeout, Done: func(event.Time) bool { return e.Answered() }}

	switch _, open := e.broker.Connections(); {
	case e.broker.Alone():
		// NATS clients have nowhere to go, so they stay for the wills and for their answers. Answers can take only this server's links.
		return []StopStage{devices, answers, links}
	case open == 0:
		return []StopStage{leave, clients, answers}
	default:
		// The far end sends requests until it notices the end of a link, and after event.Shutdown they would be dropped. Their answers
		// take the links of the other servers.
		return []StopStage{leave, clients, links, answers}
	}
}

// RunStages calls run for each stage, with the timeout that is left for it. run returns the time that it has taken.
func RunStages(stages []StopStage, run func(StopStage) time.Duration) {
	var willsTook time.Duration
	for _, stage := range stages {
		// The links were already being read while the wills waited for them, and a dead link must not delay the shutdown twice.
		if stage.Input == event.PartLinks {
			stage.Timeout -= willsTook
		}
		took := run(stage)
		if stage.Input == event.PartMQTT {
			willsTook = min(took, PartTimeout)
		}
	}
}

// OutlastsLameDuck reports whether lame duck mode must leave a connection open until the shutdown.
func (e *Engine) OutlastsLameDuck(conn ident.Conn) bool {
	return e.broker.ClientsNeed(conn) || e.broker.Alone() && e.mqtt.HasDelayedWill(conn)
}

func (e *Engine) clientsMoved(now event.Time) bool {
	clients, _ := e.broker.Connections()
	return clients == 0 && e.broker.Parted(now) && e.willsPublished(now)
}

func (e *Engine) willsPublished(event.Time) bool { return e.mqtt.Settled() && !e.broker.Backlogged() }

// linksEnded reports whether the far ends have closed all leaf connections, which shows that they have read everything.
func (e *Engine) linksEnded(now event.Time) bool {
	_, links := e.broker.Connections()
	return links == 0 && (e.broker.Alone() || e.broker.Parted(now))
}

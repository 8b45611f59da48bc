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
	// PartTimeout is how long clients may take to find another server, and their wills to be published.
	PartTimeout = 700 * time.Millisecond
	// WillsTimeout is how long a single server waits for its wills to be confirmed. It keeps the whole shutdown below ten seconds,
	// the grace period of "docker stop".
	WillsTimeout = 5 * time.Second
	// LinksTimeout is how long hubs and leaf nodes may take to read what is queued for them.
	LinksTimeout = time.Second
	// AnswerTimeout bounds the wait for responses to requests in flight.
	AnswerTimeout = time.Second
)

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
	links := StopStage{Input: event.PartLinks, Timeout: LinksTimeout, Done: e.linksEnded}
	answers := StopStage{Input: event.Shutdown, Timeout: AnswerTimeout, Done: func(event.Time) bool { return e.Answered() }}

	switch _, open := e.broker.Connections(); {
	case e.broker.Alone():
		// NATS clients have nowhere to go, so they stay for the wills and for their answers. Answers can take only this server's links.
		return []StopStage{e.DevicesStage(), answers, links}
	case open == 0:
		return []StopStage{leave, clients, answers}
	default:
		// The far end sends requests until it notices the end of a link, and after event.Shutdown they would be dropped. Their answers
		// take the links of the other servers.
		return []StopStage{leave, clients, links, answers}
	}
}

// DevicesStage returns the stage that closes the MQTT clients of a single server. Lame duck mode runs it before it closes any other
// client. The stage may be run any number of times.
func (e *Engine) DevicesStage() StopStage {
	return StopStage{Input: event.PartMQTT, Timeout: WillsTimeout, Done: e.devicesLeft}
}

// OutlastsLameDuck reports whether lame duck mode must leave a connection open until the shutdown.
func (e *Engine) OutlastsLameDuck(conn ident.Conn) bool {
	// Such a client has missed DevicesStage. Closing it would publish a will that no link confirms.
	lateDevice := e.step.Phase.Leaving() && e.broker.Alone() && e.broker.MQTT(conn) != nil
	return e.broker.ClientsNeed(conn) || lateDevice
}

func (e *Engine) clientsMoved(now event.Time) bool {
	clients, _ := e.broker.Connections()
	return clients == 0 && e.broker.Parted(now) && e.willsPublished()
}

// devicesLeft counts the time from the first event.PartMQTT, so that a dead link delays a stop only once.
func (e *Engine) devicesLeft(now event.Time) bool {
	waited := time.Duration(now.Mono - e.mqtt.PartedAt())
	if e.mqtt.AwaitsWills() {
		return waited >= WillsTimeout
	}
	// Other traffic gets less time, because NATS clients and links can keep it up for as long as the server runs.
	return waited >= PartTimeout || e.willsPublished()
}

func (e *Engine) willsPublished() bool { return e.mqtt.Settled() && !e.broker.Backlogged() }

// linksEnded reports whether the far ends have closed all leaf connections, which shows that they have read everything.
func (e *Engine) linksEnded(now event.Time) bool {
	_, links := e.broker.Connections()
	return links == 0 && (e.broker.Alone() || e.broker.Parted(now))
}

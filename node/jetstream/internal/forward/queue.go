package forward

import (
	"slices"

	"weir/spec/ident"
)

// phase says what the messages of a queue wait for. Under one leader, a queue alternates between flowing and paced. A failover takes it
// from either of these through draining, and through inquiring if messages are still outstanding then, back to flowing. An inquiry goes
// back to draining if the old leader has to be drained once more.
type phase uint8

const (
	// flowing: messages leave as soon as there is a leader that takes them.
	flowing phase = iota
	// paced: the first queued message waits for the window, or for room to keep it, and for nothing else.
	paced
	// draining: the last server has been sent a barrier, and may still return messages. This is step 1 in failover.go.
	draining
	// inquiring: the outstanding messages wait for the leader's report, or are being decided by it. These are steps 2 and 3.
	inquiring
)

// failingOver reports whether earlier messages are undecided, so that no message may leave.
func (p phase) failingOver() bool { return p == draining || p == inquiring }

// queue is the queue for the leader of one group.
type queue struct {
	phase phase
	// last is the server that has been sent messages and has not been drained since; 0: none.
	last ident.Server
	// passedAt is when each connection last had a publish passed to it. Old entries go once there are more than sweepAbove.
	passedAt   map[ident.Conn]int64
	sweepAbove int
	// formers are the servers that the queue has gone on without.
	formers []*former
	// inForward says that Relay.forward is on the call stack. The phase can change meanwhile.
	inForward bool
	// backoff is a server that returned a message. It is not tried again until the leader changes or the next Tick.
	backoff ident.Server
	// returned are the messages that came back since last was sent a barrier, queued those behind them, in order.
	returned, queued []Message
	// arena is the memory that the newest of them share.
	arena []byte

	// barrierAt is when last was sent the barrier. loaded says that it followed enough traffic to take a while.
	barrierAt int64
	loaded    bool

	// sent is what has been passed on and may have to be repeated.
	sent outstanding
	failover

	window window
	// leaderless says that no leader is expected soon: the group is down, or messages have expired since the last one left. That can
	// happen in any phase.
	leaderless bool
	// recovering says that pull requests have been suspended, and that no other server has responded as the leader since.
	recovering bool
	// extendedUntil is the time before which no message expires, because the leader was only slow.
	extendedUntil int64
	slow          slowClock

	// bytes is the cost of the queued messages, and deliveredBytes that of all which have left the queue for a leader.
	bytes          int
	deliveredBytes uint64
	// byConn counts the queued messages by Message.From, awaited those whose senders wait for a PubAck.
	byConn  map[ident.Conn]int
	awaited int
	// repeatedPulls counts those that are the rest of a pull request.
	repeatedPulls int
}

func newQueue() *queue { return &queue{byConn: map[ident.Conn]int{}, passedAt: map[ident.Conn]int64{}} }

// Congestion implements backpressure.Queue. An outage is no congestion: pausing would only hold up the other traffic of the senders.
func (l *queue) Congestion() (excess int, drained uint64) {
	if l.leaderless {
		return 0, l.deliveredBytes
	}
	return l.bytes, l.deliveredBytes
}

// arenaBytes is the size up to which the arenas of a queue grow with it.
const arenaBytes = 64 << 10

// clone copies a message for the queue. Small ones share an allocation.
func (l *queue) clone(m *Message) Message {
	if size := m.bytes(); size > cap(l.arena)-len(l.arena) {
		if size < arenaBytes/8 {
			size = min(size+l.bytes, arenaBytes)
		}
		l.arena = make([]byte, 0, size)
	}

	cloned := *m
	for _, field := range [...]*[]byte{&cloned.Subject, &cloned.MsgSubject, &cloned.Reply, &cloned.Header, &cloned.Payload, &cloned.Client} {
		if *field != nil && !cloned.shares(field) {
			start := len(l.arena)
			l.arena = append(l.arena, *field...)
			*field = slices.Clip(l.arena[start:])
		}
	}
	return cloned
}

// letsPass reports whether m may go ahead of the queue. Acks and requests need not wait for the publishes of other connections.
func (l *queue) letsPass(now int64, m *Message) bool {
	return m.Request && l.phase == paced && l.byConn[m.From] == 0 && l.byConn[0] == 0 && l.awaitedBy(now, m) == nil
}

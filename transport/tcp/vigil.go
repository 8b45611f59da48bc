package tcp

import (
	"net"
	"syscall"
	"time"

	"weir/transport/wire"
)

// Pings cannot tell a dead client from a busy one, so they have to be patient. But the kernel of a busy client still acknowledges what it
// gets, or says that it has no room. So the server asks its own kernel whether the client's machine answers at all. TCP_USER_TIMEOUT would not
// do, because it also closes a client that reads nothing.
//
// TCP doubles the time between its attempts, so silence alone proves little. With the shortest timeout, it tries after 0.2, 0.6, 1.4, 3, 6, 13
// and 25 seconds. A network that returns after 15 seconds is therefore silent for 25, and only the attempt at that time can tell.

const (
	// gapMax is the longest gap in its network that a watched client is sure to outlast. An attempt after that time has to go unanswered.
	gapMax = 20 * time.Second
	// unreachableAfter is the shortest silence after which a client is closed.
	unreachableAfter = 25 * time.Second
	// vigilInterval is the time between two looks at a connection that has unacknowledged output. An attempt gets at least that long.
	vigilInterval = time.Second
	// returnWithin is how long a closed client can still get what it was sent. Pings would have left it about as long.
	returnWithin = 4 * time.Minute
)

// sendState is what the kernel says about the output of a socket. The zero value stands for a system that does not tell.
type sendState struct {
	// waiting says that some output is unacknowledged.
	waiting bool
	// attempts counts the retransmissions and window probes in a row that have had no answer.
	attempts int
	// sinceAck is the time since the peer last acknowledged anything.
	sinceAck time.Duration
}

// silence follows a peer that leaves output unacknowledged. The zero value has seen no such output.
type silence struct {
	// lasted is for how long the peer has been seen to be silent.
	lasted time.Duration
	// early counts the attempts within gapMax, and triedLate says that the previous look has seen a later one.
	early     int
	triedLate bool
}

// look takes the state of the socket, vigilInterval after the previous one, and reports whether the peer is unreachable.
func (s *silence) look(state sendState) (unreachable bool) {
	// A client that reads nothing is probed only every two minutes in the end. Until a probe goes unanswered, its silence means nothing.
	if !state.waiting || state.attempts == 0 || state.sinceAck < s.lasted+vigilInterval/2 {
		*s = silence{}
		return false
	}

	s.lasted += vigilInterval
	if s.lasted <= gapMax {
		s.early = state.attempts
		return false
	}
	unreachable = s.triedLate && s.lasted > unreachableAfter
	s.triedLate = state.attempts > s.early
	return unreachable
}

// vigil is the watch over one connection. Conn.mu guards it.
type vigil struct {
	// kept is the argument of KeepVigil, and armed says that a look is due.
	kept, armed bool
	silence     silence
}

// KeepVigil says whether to close the connection once its machine has acknowledged nothing for unreachableAfter. Only Linux can tell that.
func (c *Conn) KeepVigil(kept bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.vigil.kept = kept
	c.armVigil()
}

// armVigil must precede each write, with c.mu held. An idle connection has no timer.
func (c *Conn) armVigil() {
	if v := &c.vigil; v.kept && !v.armed {
		v.armed = true
		time.AfterFunc(vigilInterval, c.lookAtPeer)
	}
}

// lookAtPeer closes the connection of an unreachable client, or looks again later if output is still unacknowledged.
func (c *Conn) lookAtPeer() {
	c.mu.Lock()
	v := &c.vigil
	var state sendState
	if sock, ok := c.base.(syscall.Conn); ok && v.kept {
		if raw, err := sock.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { state = sendStateOf(fd) }) // it fails only for a closed socket
		}
	}
	unreachable := v.silence.look(state)
	v.armed = false
	if !unreachable && !c.closed && (state.waiting || c.writing) {
		c.armVigil()
	}
	c.mu.Unlock()

	if unreachable {
		c.closeUnreachable()
	}
}

// closeUnreachable ends the connection, but has the kernel go on sending what it has taken. That can be the last attempt of a job, and the
// client may only be in a tunnel. A closed socket would drop it all as soon as the client sent anything, such as its first ack.
func (c *Conn) closeUnreachable() {
	remains := duplicate(c.base)
	c.Abandon(wire.StaleConnection)
	if remains == nil {
		return
	}

	go func() {
		linger(remains, returnWithin)
		_ = remains.Close()
	}()
}

// duplicate returns a second descriptor of a TCP socket, or nil if there is none to be had.
func duplicate(sock net.Conn) net.Conn {
	original, ok := sock.(*net.TCPConn)
	if !ok {
		return nil
	}
	file, err := original.File()
	if err != nil {
		return nil
	}
	defer file.Close()
	second, err := net.FileConn(file)
	if err != nil {
		return nil
	}
	return second
}

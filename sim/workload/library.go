package workload

import (
	"weir/sim/internal/scenario"
	"weir/transport/wire"
)

// The defaults of nats.go. Times are in nanoseconds.
const (
	connectTimeout = 2 * second
	reconnectWait  = 2 * second
	pingsOut       = 2
)

// library makes a client keep and replace its connection as nats.go does. Other clients give a connection up at its first timeout, which
// hides how long a silent server holds an application up.
type library struct {
	scenario.Library
	// servers are tried in turn. failed counts the attempts since the last connection.
	servers    []int
	failed     int
	unanswered int // pings
	inbox      *pullInbox
}

// libraryClient implements scenario.LibraryClient.
type libraryClient struct{ sideClient }

func (s sideClients) ConnectLibrary(options scenario.Library) scenario.LibraryClient {
	l := s.load
	lib := &library{Library: options, servers: []int{options.Server}}
	r := l.world.Key().Rand("server pool", uint64(len(l.clients)))
	for server := range l.world.Machines() {
		if server != options.Server {
			lib.servers = append(lib.servers, server)
			last := len(lib.servers) - 1
			other := r.Between(1, last)
			lib.servers[last], lib.servers[other] = lib.servers[other], lib.servers[last]
		}
	}
	return libraryClient{l.add(&client{library: lib}, s.reach)}
}

func (c libraryClient) Kill() {
	c.waiting, c.library.inbox = nil, nil
	c.dismiss()
}

func (c libraryClient) Restart() {
	c.dismissed, c.library.failed = false, 0
	c.dial()
}

// redialDelay returns the pause before the next attempt. There is one only after all other servers have been tried.
func (lib *library) redialDelay() int64 {
	lib.failed++
	if lib.failed%len(lib.servers) == 0 {
		return reconnectWait
	}
	return 0
}

// notePong is called for each PONG. The first one completes the handshake, and starts the pings.
func (c *client) notePong() {
	lib, w := c.library, c.load.world
	lib.failed, lib.unanswered = 0, 0
	if c.connected {
		return
	}

	first := lib.PingInterval
	if c.dials == 1 {
		// An application that has run for a while is anywhere in its interval.
		first = int64(w.Key().Below(uint64(first), "first ping", uint64(c.index)))
	}
	c.pingAt(w.Now() + first)
	c.subscribeInbox()
	lib.Changed(true)
}

func (c *client) pingAt(time int64) {
	lib, connection := c.library, c.dials
	c.load.at(time, func() {
		if !c.connected || c.dials != connection {
			return
		}
		if lib.unanswered++; lib.unanswered > pingsOut {
			c.hangUp()
			return
		}
		c.out = wire.AppendPing(c.out)
		c.flush()
		c.pingAt(time + lib.PingInterval)
	})
}

// patience returns how long the client waits for something: a library for its own time, and any other client for answerMax.
func (c *client) patience(ofLibrary int64) int64 {
	if c.library != nil {
		return ofLibrary
	}
	return answerMax
}

package deployments

import (
	"net"

	"github.com/nats-io/nats.go"
)

// writesMax is far more than a client of a story has reason to write. A library that is caught in a loop with a server writes that much
// within a virtual second, and would take hours of real time to reach the end of the story.
const writesMax = 5000

// mutingDialer silences a connection after writesMax writes, and calls mute then.
type mutingDialer struct {
	nats.CustomDialer
	mute func()
}

// muteRunaway is an option that notes a runaway client in the ledger, and ends its loop.
func (r *run) muteRunaway(name string) nats.Option {
	return func(o *nats.Options) error {
		o.CustomDialer = mutingDialer{o.CustomDialer, func() { r.record(func() { r.runaway = name }) }}
		return nil
	}
}

// Dial implements nats.CustomDialer.
func (d mutingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := d.CustomDialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &mutingConn{Conn: conn, mute: d.mute}, nil
}

type mutingConn struct {
	net.Conn
	mute   func()
	writes int // nats.go writes under its lock
}

// Write implements net.Conn.
func (c *mutingConn) Write(data []byte) (int, error) {
	if c.writes++; c.writes < writesMax {
		return c.Conn.Write(data)
	}
	c.mute()
	return len(data), nil
}

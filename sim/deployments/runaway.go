package deployments

import (
	"bytes"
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
	// sent is called with each write.
	sent func([]byte)
}

// muteRunaway is an option that notes a runaway client in the ledger, and ends its loop.
func (r *run) muteRunaway(name string) nats.Option {
	return func(o *nats.Options) error {
		o.CustomDialer = mutingDialer{o.CustomDialer, func() { r.record(func() { r.runaway = name }) }, r.noteUse}
		return nil
	}
}

// Dial implements nats.CustomDialer.
func (d mutingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := d.CustomDialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &mutingConn{Conn: conn, mute: d.mute, sent: d.sent}, nil
}

type mutingConn struct {
	net.Conn
	mute   func()
	sent   func([]byte)
	writes int // nats.go writes under its lock
}

// Write implements net.Conn.
func (c *mutingConn) Write(data []byte) (int, error) {
	if c.writes++; c.writes < writesMax {
		c.sent(data)
		return c.Conn.Write(data)
	}
	c.mute()
	return len(data), nil
}

// noteUse adds the requests of the JetStream API and the headers in a client's write to the ledger, for the test that demands them all.
func (r *run) noteUse(data []byte) {
	r.record(func() {
		for line := range bytes.Lines(data) {
			if _, request, found := bytes.Cut(line, []byte(".API.")); found {
				words, _, _ := bytes.Cut(request, []byte(" "))
				r.used[string(words)] = true
			} else if name, _, found := bytes.Cut(line, []byte(": ")); found && bytes.ContainsRune(name, '-') {
				r.used[string(name)] = true
			}
		}
	})
}

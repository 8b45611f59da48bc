package testcluster

import (
	"context"
	"errors"
	"net"
	"runtime/debug"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// restartWait is the time from the end of a supervised program to its next start.
	restartWait = 100 * time.Millisecond
	// returnWait is how long the end of a test waits for a supervised program to return.
	returnWait = time.Minute
)

// errBroken is why the context of a supervised program ends when its socket breaks.
var errBroken = errors.New("weirtest: the program has crashed, because its connection broke")

// Supervise implements weirtest.Cluster.Supervise.
func (c *Cluster) Supervise(name string, program func(ctx context.Context, nc *nats.Conn), options ...nats.Option) {
	options = slices.Concat(c.Options(), []nats.Option{nats.Name(name)}, options, []nats.Option{nats.NoReconnect(), c.noteSupervised})
	s := &supervisor{c: c, name: name, program: program, url: c.URL(), options: options}
	test, endTest := context.WithCancel(context.Background())
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		for test.Err() == nil && s.panicked == nil {
			s.runOnce(test)
			select {
			case <-test.Done():
			case <-time.After(restartWait):
			}
		}
	}()

	c.t.Cleanup(func() {
		endTest()
		select {
		case <-returned:
			if s.panicked != nil {
				c.t.Logf("%s", s.stack)
				c.t.Fatalf("weirtest: the program %q has failed: %v", name, s.panicked)
			}
		case <-time.After(returnWait):
			c.t.Fatalf("weirtest: the program %q has not returned within %v; it must return when its context ends", name, returnWait)
		}
	})
}

// noteSupervised is an option that lets the fault Crash recognize the connection. It comes last, because other options may change the name.
func (c *Cluster) noteSupervised(o *nats.Options) error {
	c.supervised.Store(o.Name, true)
	return nil
}

// canCrash reports whether the connection is that of a program that is restarted after a crash.
func (l *conn) canCrash() bool {
	if l.process != nil {
		return l.process.Kill != nil
	}
	_, supervised := l.c.supervised.Load(l.owner)
	return supervised
}

// supervisor is one call of Supervise.
type supervisor struct {
	c       *Cluster
	name    string
	program func(context.Context, *nats.Conn)
	url     string
	options []nats.Option

	// The panic that has ended the program for good, if any.
	panicked any
	stack    []byte
}

// runOnce runs the program until it returns, unless no server accepts a connection.
func (s *supervisor) runOnce(test context.Context) {
	life, crash := context.WithCancelCause(test)
	defer crash(nil)
	nc, err := nats.Connect(s.url, append(s.options, onBreak(crash))...)
	if err != nil {
		return
	}
	defer nc.Close()
	if life.Err() != nil {
		return // a socket has broken during its handshake
	}
	stop := context.AfterFunc(test, nc.Close)
	defer stop()

	defer func() {
		panicked := recover()
		crashed := errors.Is(context.Cause(life), errBroken) || errors.Is(nc.LastError(), nats.ErrStaleConnection)
		switch {
		case test.Err() != nil:
		case crashed:
			// A panic is now just a way to return, because a real process would not have got that far.
			const text = "client %q has crashed, and starts again"
			s.c.note(text, s.name)
			s.c.noteIn(&s.c.messages, text, s.name)
		case panicked != nil:
			s.panicked, s.stack = panicked, debug.Stack()
		}
	}()
	s.program(life, nc)
}

// onBreak is an option that calls crash when the connection's socket breaks, before nats.go knows. A nats.ClosedHandler would race with the
// program, which could see the error of a request and still write to its database. The program could also replace such a handler.
func onBreak(crash context.CancelCauseFunc) nats.Option {
	return func(o *nats.Options) error {
		if o.CustomDialer == nil {
			o.CustomDialer = &net.Dialer{Timeout: o.Timeout}
		}
		o.CustomDialer = crashingDialer{o.CustomDialer, crash}
		return nil
	}
}

type crashingDialer struct {
	nats.CustomDialer
	crash context.CancelCauseFunc
}

// Dial implements nats.CustomDialer.
func (d crashingDialer) Dial(network, address string) (net.Conn, error) {
	sock, err := d.CustomDialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &crashingConn{sock, d.crash}, nil
}

type crashingConn struct {
	net.Conn
	crash context.CancelCauseFunc
}

// Read implements net.Conn.
func (c *crashingConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if err != nil {
		c.crash(errBroken)
	}
	return n, err
}

// Close implements net.Conn. nats.go closes the socket when its pings go unanswered.
func (c *crashingConn) Close() error {
	c.crash(nil)
	return c.Conn.Close()
}

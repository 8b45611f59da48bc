package tcp

import (
	"sync/atomic"
	"testing"
	"time"

	"weir/spec/ident"
	"weir/transport/wire"
)

// pausing pauses its connection with each operation, and tells whether it had been resumed before that.
type pausing struct {
	*recorder
	conn         *Conn
	prefixedConn atomic.Bool
	got          chan bool
}

func (p *pausing) Ops(ident.Conn, []wire.Op) {
	p.conn.Pause()
	p.got <- p.prefixedConn.Load()
}

// TestPausedConnectionIsReadOnceItIsResumed sends something to a paused connection, resumes it, and closes it while it is paused again.
func TestPausedConnectionIsReadOnceItIsResumed(t *testing.T) {
	c, client, r := pair(t, time.Minute)
	p := &pausing{recorder: r, conn: c, got: make(chan bool)}
	c.handler = p
	ended := make(chan struct{})
	go func() {
		c.Serve()
		close(ended)
	}()
	ping := func() {
		if _, err := client.Write([]byte("PING\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	ping()
	<-p.got
	ping()
	p.prefixedConn.Store(true)
	c.Resume()
	if !<-p.got {
		t.Error("a paused connection was read")
	}
	c.Close(wire.ServerShutdown, false)
	<-ended
}

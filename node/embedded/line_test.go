package embedded

import (
	"net"
	"sync"
	"testing"
)

// line stands for the network in front of a port. It can drop the traffic without telling either end, as a firewall or a frozen peer does.
type line struct {
	address string

	mu      sync.Mutex
	changed *sync.Cond
	target  string
	// open is false while the line carries nothing. As with TCP, the bytes arrive later if the connection lasts.
	open bool
}

// newLine returns a line that carries nothing until it leads to a target.
func newLine(t *testing.T) *line {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	l := &line{address: listener.Addr().String()}
	l.changed = sync.NewCond(&l.mu)
	t.Cleanup(func() {
		_ = listener.Close()
		l.leadTo("")
	})
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go l.join(near)
		}
	}()
	return l
}

func (l *line) leadTo(target string) {
	l.mu.Lock()
	l.target = target
	l.mu.Unlock()
	l.carry(true)
}

func (l *line) carry(open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = open
	l.changed.Broadcast()
}

// await waits until the line is open, and returns its target.
func (l *line) await() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.open {
		l.changed.Wait()
	}
	return l.target
}

func (l *line) join(near net.Conn) {
	defer near.Close()
	target := l.await()
	if target == "" {
		return // the test has ended
	}
	if far, err := net.Dial("tcp", target); err == nil {
		go l.move(far, near)
		l.move(near, far)
	}
}

func (l *line) move(to, from net.Conn) {
	defer to.Close()
	for chunk := make([]byte, 32<<10); ; {
		n, readErr := from.Read(chunk)
		l.await()
		if _, err := to.Write(chunk[:n]); err != nil || readErr != nil {
			return
		}
	}
}

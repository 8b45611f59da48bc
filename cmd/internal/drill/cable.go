//go:build unix

package drill

import (
	"net"
	"sync"
	"sync/atomic"
)

// cable is a TCP proxy that carries leaf connections and can be cut.
type cable struct {
	listener net.Listener
	target   string
	// dropUp and dropDown discard the bytes towards the target and from it, while the connection looks healthy.
	dropUp, dropDown atomic.Bool

	mu    sync.Mutex
	cut   bool
	socks []net.Conn
}

func newCable(target string) (*cable, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &cable{listener: listener, target: target}
	go func() {
		for {
			sock, err := listener.Accept()
			if err != nil {
				return
			}
			c.connect(sock)
		}
	}()
	return c, nil
}

func (c *cable) connect(near net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.cut {
		if far, err := net.Dial("tcp", c.target); err == nil {
			c.socks = append(c.socks, near, far)
			go pump(far, near, &c.dropUp)
			go pump(near, far, &c.dropDown)
			return
		}
	}
	_ = near.Close()
}

// pump copies until either socket fails. Once it has dropped bytes it drops all later ones, as TCP never delivers a stream with a hole.
func pump(to, from net.Conn, drop *atomic.Bool) {
	defer func() { _ = to.Close() }()
	buffer, dropping := make([]byte, 32<<10), false
	for {
		n, err := from.Read(buffer)
		if dropping = dropping || drop.Load(); err == nil && !dropping {
			_, err = to.Write(buffer[:n])
		}
		if err != nil {
			return
		}
	}
}

// setCut closes all connections, and refuses new ones while cut is true.
func (c *cable) setCut(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, sock := range c.socks {
		_ = sock.Close()
	}
	c.cut, c.socks = cut, nil
	c.dropUp.Store(false)
	c.dropDown.Store(false)
}

func (c *cable) close() {
	_ = c.listener.Close()
	c.setCut(true)
}

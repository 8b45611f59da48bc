package testcluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// URL implements weirtest.Cluster.URL.
func (c *Cluster) URL(servers ...int) string {
	c.t.Helper()
	c.check(servers)
	var urls []string
	for i, s := range c.servers {
		if len(servers) == 0 || slices.Contains(servers, i) {
			urls = append(urls, "nats://"+s.address())
		}
	}
	return strings.Join(urls, ",")
}

// address is where clients reach a server.
func (s *server) address() string { return fmt.Sprintf("127.0.0.1:%d", s.port) }

// Short timeouts keep tests fast: connections detect a lost server and reconnect quickly.
const (
	reconnectWait = 10 * time.Millisecond
	pingInterval  = 2 * time.Second
	pingsOut      = 1
)

// Options implements weirtest.Cluster.Options.
func (c *Cluster) Options() []nats.Option {
	options := []nats.Option{
		nats.MaxReconnects(-1), nats.ReconnectWait(reconnectWait), nats.ReconnectJitter(0, 0), nats.PingInterval(pingInterval), nats.MaxPingsOutstanding(pingsOut),
	}
	if c.options.OnViolation != nil {
		options = append(options, omitViolations)
	}
	if c.virtual {
		c.mu.Lock()
		c.clients++
		options = append(options, nats.SetCustomDialer(&dialer{c, c.clients}))
		c.mu.Unlock()
	}
	return options
}

// omitViolations keeps nats.go from printing each refused operation, which it would do in every case that faultgen.Check tries. The connection
// still prints its other errors, and an error handler of the application gets all of them.
func omitViolations(o *nats.Options) error {
	if o.AsyncErrorCB != nil {
		return nil
	}
	o.AsyncErrorCB = func(_ *nats.Conn, sub *nats.Subscription, err error) {
		switch {
		case errors.Is(err, nats.ErrPermissionViolation):
		case sub != nil:
			fmt.Fprintf(os.Stderr, "%v for subscription on %q\n", err, sub.Subject)
		default:
			fmt.Fprintln(os.Stderr, err)
		}
	}
	return nil
}

// listen opens the ports of each server, except in virtual time, where real sockets cannot be used.
func (c *Cluster) listen() (err error) {
	for i, s := range c.servers {
		if c.virtual {
			s.port = 1 + i + c.site*2*ServersMax // An unused port, so that a connection without Options fails at once.
			s.mqttPort = s.port + ServersMax
			continue
		}
		if s.port, err = c.openPort(func(sock net.Conn) { c.admitOrClose(&conn{sock: sock, server: i}) }); err != nil {
			return err
		}
		s.mqttPort, err = c.openPort(func(sock net.Conn) { c.admitOrClose(&conn{sock: sock, server: i, packets: c.newMQTTParser()}) })
		if err != nil {
			return err
		}
	}
	return nil
}

// openPort passes the clients of a new port to accepted, until the cluster ends. The port stays open while its server is down, so that no
// other process takes it.
func (c *Cluster) openPort(accepted func(net.Conn)) (port int, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	c.listeners = append(c.listeners, l)
	c.running.Go(func() {
		for {
			if sock, err := l.Accept(); err == nil {
				accepted(sock)
			} else if errors.Is(err, net.ErrClosed) {
				return
			}
		}
	})
	return l.Addr().(*net.TCPAddr).Port, nil
}

func (c *Cluster) admitOrClose(l *conn) {
	if c.admit(l) == nil {
		_ = l.sock.Close() // the client sees that the server is down
	}
}

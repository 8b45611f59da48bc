package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/translate"
	"weir/node/event"
	"weir/transport/tcp"
)

// Process is a program that runs outside this process, together with its children. Nothing in a connection says who has opened it, so each
// process gets ports of its own.
type Process struct {
	// Name is what Aim.Client selects. Copies of one program share it. Label tells them apart in the timeline.
	Name, Label string
	// Server is the server to which the process connects first.
	Server int
	// Kill ends the process at once. It is nil if the fault Crash is to spare the process. Connected is called for each of its connections.
	// The servers wait for both, so they must not use the cluster.
	Kill, Connected func()
}

// Ports are where a process reaches its first server, on 127.0.0.1. The port for WebSockets serves NATS and MQTT.
type Ports struct{ NATS, MQTT, WebSocket int }

// Attach opens the ports of a process. The cluster must have Options.Processes. It belongs on the goroutine of the test.
func (c *Cluster) Attach(p Process) (first Ports, err error) {
	first.NATS, err = c.openPorts(&p, c.admitOrClose)
	if err != nil {
		return first, err
	}
	first.WebSocket, err = c.openPorts(&p, func(l *conn) { c.running.Go(func() { c.upgrade(l) }) })
	if err != nil {
		return first, err
	}
	first.MQTT, err = c.openPort(func(sock net.Conn) {
		c.admitOrClose(&conn{sock: sock, server: p.Server, process: &p, packets: c.newMQTTParser()})
	})
	return first, err
}

// openPorts opens a port at each server for one process and one protocol, and returns that of the process's first server.
func (c *Cluster) openPorts(p *Process, accepted func(*conn)) (first int, err error) {
	var replacements []string
	var ownPorts *strings.Replacer
	opened := make(chan struct{})
	defer close(opened)
	for i, s := range c.servers {
		port, err := c.openPort(func(sock net.Conn) {
			<-opened
			accepted(&conn{sock: sock, server: i, process: p, ownPorts: ownPorts})
		})
		if err != nil {
			return 0, err
		}
		replacements = append(replacements, strconv.Quote(s.address()), fmt.Sprintf(`"127.0.0.1:%d"`, port))
		if i == p.Server {
			first = port
		}
	}
	ownPorts = strings.NewReplacer(replacements...)
	return first, nil
}

// advertiseOwnPorts returns a server's output with the ports of the connection's process in each INFO. A client then reconnects to another
// server at once, as it does in production, and is still recognized there.
func (l *conn) advertiseOwnPorts(out []byte) []byte {
	info := []byte("INFO {")
	if l.ownPorts == nil || l.packets != nil || !bytes.Contains(out, info) {
		return out
	}
	var changed []byte
	for len(out) > 0 {
		op := out[:firstOpLen(out)]
		if out = out[len(op):]; bytes.HasPrefix(op, info) {
			op = []byte(l.ownPorts.Replace(string(op)))
		}
		changed = append(changed, op...)
	}
	return changed
}

// setOwner notes whose connection this is, given the name or the client ID in its CONNECT.
func (l *conn) setOwner(clientName string) {
	p := l.process
	if p == nil {
		l.owner = clientName
		return
	}

	base := p.Label
	if clientName != "" && !strings.Contains(clientName, " ") { // a name with blanks is usually that of a tool, with its version
		base += "/" + clientName
	}
	taken := func(s *server) bool {
		return slices.ContainsFunc(s.connections(), func(other *conn) bool {
			return other != l && other.owner != "" && !other.broken && other.label == l.label
		})
	}
	l.label = base
	for n := 2; slices.ContainsFunc(l.c.servers, taken); n++ {
		l.label = fmt.Sprintf("%s#%d", base, n)
	}
	l.owner, l.name = p.Name, l.label
	p.Connected()
}

// upgrade admits a client of a WebSocket port after its handshake.
func (c *Cluster) upgrade(l *conn) {
	framed, handshake, mqtt, err := c.rules.Load().webSockets.Accept(l.sock)
	if err != nil {
		c.Note("%s: the WebSocket handshake fails: %v", l.process.Label, err)
		_ = l.sock.Close() // the client has its answer, or is gone
		return
	}
	if l.sock, l.web = framed, &handshake; mqtt {
		l.packets = c.newMQTTParser()
	}
	c.admitOrClose(l)
}

// openWebSocket tells the node of a client whose handshake is complete, as node/host does.
func (s *server) openWebSocket(l *conn, opened event.Input) {
	opened.Start, opened.ConnType, opened.ForeignPage = event.TLSFirst, auth.WebSocket, l.web.ForeignPage
	secured := event.Input{Kind: event.Secured, Conn: l.id, Text: opened.Text}
	if l.web.Web != (tcp.Credentials{}) {
		secured.Cookies = new(auth.Cookies(l.web.Web))
	}
	if l.packets != nil {
		secured.ConnType = auth.MQTTWebSocket
	}
	s.step(opened, secured)
}

// handshakeTimeout replaces that of the configuration, because many runs at a time keep the machine busy.
const handshakeTimeout = 10 * time.Second

// enableWebSockets adds a websocket block, which may be empty, to a portable configuration.
func enableWebSockets(given *config.Config, block config.WebSocket) (*tcp.WebSockets, error) {
	block.Host, block.Port, block.Advertise, block.NoTLS = "127.0.0.1", -1, "", true
	given.WebSocket = block
	if err := given.Check(); err != nil {
		return nil, err
	}
	sockets, err := translate.WebSockets(given)
	if err == nil {
		sockets.Timeout, sockets.MQTT = handshakeTimeout, true
	}
	return sockets, err
}

// checkForProcesses returns an error if a configuration has blocks that change what clients experience, and that the servers cannot apply.
func checkForProcesses(whole *config.Config) error {
	var blocks []string
	for _, block := range []struct {
		name  string
		given bool
	}{
		{"tls", whole.TLS != nil},
		{"tls in the websocket block", whole.WebSocket.TLS != nil},
		{"tls in the mqtt block", whole.MQTT.TLS != nil},
		{"leafnodes", whole.LeafNodes.Port != 0 || len(whole.LeafNodes.Remotes) > 0},
		{"default_js_domain", len(whole.JetStream.DefaultDomains) > 0},
		{"operator", whole.Trust.Enabled()},
		{"auth_callout", whole.Authorization.Callout != nil},
	} {
		if block.given {
			blocks = append(blocks, block.name)
		}
	}
	if len(blocks) == 0 {
		return nil
	}
	return errors.New("weir test cannot apply " + strings.Join(blocks, ", ") + "; leave that out of a copy of the file, or use `weir torture --config`")
}

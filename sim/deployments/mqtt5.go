package deployments

import (
	"context"
	"errors"
	"net"
	"time"

	"weir/sim/weirtest"
	"weir/transport/mqttwire"
)

// mqtt5Client is a subscriber of MQTT 5, which Paho's client for the other devices does not speak. It acknowledges each message at once,
// and reconnects by itself.
type mqtt5Client struct {
	run    *run
	device *device
	// site stays the same if a standby takes the place of the hub.
	site *weirtest.Cluster
	// One goroutine owns the connection. It sends the requests, passes on their answers, and closes ended when stop has ended it.
	requests chan *mqttwire.Packet
	answers  chan mqttwire.Packet
	stop     func()
	ended    chan struct{}
	lastID   uint16
}

// mqtt5Connection is a connection whose login has succeeded.
type mqtt5Connection struct {
	net.Conn
	// packets is closed when the connection ends.
	packets chan mqttwire.Packet
}

// packetsMax is more than a server sends without an acknowledgement, so that a reader never waits for a writer.
const packetsMax = 2048

// connectMQTT5 is connectMQTT for such a subscriber.
func (r *run) connectMQTT5(d *device) (_ mqttClient, err error) {
	c := &mqtt5Client{
		run: r, device: d, site: r.cluster(d.site),
		requests: make(chan *mqttwire.Packet), answers: make(chan mqttwire.Packet, 16), ended: make(chan struct{}),
	}
	for range attemptsMax {
		var conn *mqtt5Connection
		if conn, err = c.logIn(context.Background()); err == nil {
			var ctx context.Context
			ctx, c.stop = context.WithCancel(context.Background())
			r.t.Cleanup(c.hangUp)
			go c.stayConnected(ctx, conn)
			return c, nil
		}
		if errors.Is(err, errNotAuthorized) {
			break
		}
		time.Sleep(4 * retryWait)
	}
	return nil, err
}

func (c *mqtt5Client) logIn(ctx context.Context) (*mqtt5Connection, error) {
	d, site := c.device, c.site
	dialed, err := site.MQTTDialer()(site.MQTTAddress(d.server))
	if err != nil {
		return nil, err
	}
	conn := &mqtt5Connection{dialed, make(chan mqttwire.Packet, packetsMax)}
	go func() {
		defer close(conn.packets)
		readPackets(conn, mqttwire.V5, conn.packets)
	}()

	login := &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{
		Version: mqttwire.V5, ClientID: []byte(d.name), Username: []byte(d.user), Password: []byte(password), CleanStart: d.has("clean"),
	}}
	if !d.has("clean") {
		login.Properties = login.Properties.AppendInt(mqttwire.SessionExpiryInterval, uint32(sessionExpiry.Seconds()))
	}
	conn.send(login)
	var answer mqttwire.Packet
	select {
	case answer = <-conn.packets:
	case <-time.After(mqttTimeout):
	case <-ctx.Done():
	}
	if answer.Type == mqttwire.CONNACK && answer.Reason == mqttwire.Success {
		if !d.has("clean") { // a clean session has no subscription after its first break
			c.run.record(func() { d.connection.set(true) })
		}
		return conn, nil
	}
	if conn.end(); answer.Reason == mqttwire.NotAuthorized {
		return nil, errNotAuthorized
	}
	return nil, errNoAnswer
}

func (c *mqtt5Client) stayConnected(ctx context.Context, conn *mqtt5Connection) {
	defer close(c.ended)
	for ctx.Err() == nil {
		if conn != nil {
			c.serve(ctx, conn)
			conn.end()
			c.run.record(func() { c.device.connection.set(false) })
		}
		select {
		case <-time.After(2 * retryWait):
			conn, _ = c.logIn(ctx) // without a connection, it tries again
		case <-ctx.Done():
			return
		}
	}
	if conn != nil {
		conn.end()
	}
}

// serve returns when the connection has broken, or ctx has ended.
func (c *mqtt5Client) serve(ctx context.Context, conn *mqtt5Connection) {
	for {
		select {
		case <-ctx.Done():
			conn.send(&mqttwire.Packet{Type: mqttwire.DISCONNECT})
			return
		case request := <-c.requests:
			conn.send(request)
		case p, open := <-conn.packets:
			switch {
			case !open || p.Type == mqttwire.DISCONNECT:
				return
			case p.Type == mqttwire.PUBLISH:
				if c.run.hear(c.device, &p); p.QoS > 0 {
					conn.send(&mqttwire.Packet{Type: []mqttwire.Type{mqttwire.PUBACK, mqttwire.PUBREC}[p.QoS-1], ID: p.ID})
				}
			case p.Type == mqttwire.PUBREL:
				conn.send(&mqttwire.Packet{Type: mqttwire.PUBCOMP, ID: p.ID})
			default:
				c.answers <- p
			}
		}
	}
}

func (conn *mqtt5Connection) send(p *mqttwire.Packet) {
	if !writePacket(conn, mqttwire.V5, p) {
		_ = conn.Close() // the reader notices that
	}
}

func (conn *mqtt5Connection) end() {
	_ = conn.Close() // it has no use any more
	for range conn.packets {
	}
}

// ask sends a request for some topics, and returns the code that the server has given to the last of them.
func (c *mqtt5Client) ask(kind mqttwire.Type, qos byte, topics []string) (byte, error) {
	c.lastID++
	request := &mqttwire.Packet{Type: kind, ID: c.lastID}
	for _, topic := range topics {
		request.Filters = append(request.Filters, mqttwire.Filter{Topic: []byte(topic), QoS: qos})
	}
	for requests, timeout := c.requests, time.After(mqttTimeout); ; {
		select {
		case requests <- request:
			requests = nil
		case answer := <-c.answers:
			if answer.ID == request.ID {
				return byte(answer.Reasons[len(answer.Reasons)-1]), nil
			}
		case <-timeout:
			return 0, errNoAnswer
		}
	}
}

func (c *mqtt5Client) subscribe(qos byte, topics ...string) (byte, error) {
	return c.ask(mqttwire.SUBSCRIBE, qos, topics)
}

func (c *mqtt5Client) unsubscribe(topic string) error {
	code, err := c.ask(mqttwire.UNSUBSCRIBE, 0, []string{topic})
	if reason := mqttwire.Reason(code); reason.Failed() {
		return errors.New(reason.String())
	}
	return err
}

func (c *mqtt5Client) hangUp() {
	c.stop()
	<-c.ended
}

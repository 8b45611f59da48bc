//go:build unix

package testbed

import (
	"fmt"
	"net"
	"time"

	"weir/transport/mqttwire"
)

// MQTTBlock returns the settings that make a server accept MQTT clients at its address for them.
func (s *Server) MQTTBlock() string { return fmt.Sprintf("mqtt { listen: %q }", s.MQTT) }

// MQTTClient is a client of MQTT 3.1.1 without goroutines, small enough for ten thousand in one process. Only Close may be called
// concurrently.
type MQTTClient struct {
	// Resumed is set if the server had the client's session.
	Resumed bool
	// Patience bounds each wait of Receive; 0 means no bound.
	Patience time.Duration

	sock    net.Conn
	parser  *mqttwire.Parser
	buffer  []byte
	unread  []byte
	packets []mqttwire.Packet
	taken   int // of packets
	out     []byte
}

// The read buffer of an MQTTClient grows from the first size to the second when reads fill it.
const (
	mqttBufferMin = 256
	mqttBufferMax = 64 << 10
)

// DialMQTT connects a client and waits for its CONNACK. patience becomes MQTTClient.Patience.
func DialMQTT(address, id string, durable bool, patience time.Duration) (*MQTTClient, error) {
	sock, err := net.DialTimeout("tcp", address, patience)
	if err != nil {
		return nil, err
	}
	c := &MQTTClient{Patience: patience, sock: sock, parser: mqttwire.NewClientParser(mqttwire.V311, mqttwire.Limits{}), buffer: make([]byte, mqttBufferMin)}
	c.Queue(&mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{ClientID: []byte(id), CleanStart: !durable}})
	connack, err := c.Expect(mqttwire.CONNACK)
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("connect %s to %s: %w", id, address, err)
	}
	c.Resumed = connack.SessionPresent
	return c, nil
}

// Close closes the socket without DISCONNECT.
func (c *MQTTClient) Close() { _ = c.sock.Close() } // nothing waits to be written

// Queue adds a packet to the output, which is written by Flush, and before Receive waits.
func (c *MQTTClient) Queue(p *mqttwire.Packet) { c.out = mqttwire.Append(c.out, mqttwire.V311, p) }

// Flush writes the queued packets.
func (c *MQTTClient) Flush() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.sock.Write(c.out)
	c.out = c.out[:0]
	return err
}

// Receive returns the next packet, which is valid until the next call. For a PUBLISH of QoS 1 it queues the PUBACK.
func (c *MQTTClient) Receive() (*mqttwire.Packet, error) {
	for c.taken == len(c.packets) {
		if err := c.fill(); err != nil {
			return nil, err
		}
		packets, n, failure := c.parser.Feed(c.unread, c.packets[:0])
		if failure != nil {
			return nil, failure
		}
		c.unread = c.unread[n:]
		c.packets = packets
		c.taken = 0
	}
	p := &c.packets[c.taken]
	c.taken++
	if p.Type == mqttwire.PUBLISH && p.QoS == 1 {
		c.Queue(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
	}
	return p, nil
}

// fill waits for input unless some is unread.
func (c *MQTTClient) fill() error {
	if len(c.unread) > 0 {
		return nil
	}
	if err := c.Flush(); err != nil {
		return err
	}
	var deadline time.Time
	if c.Patience > 0 {
		deadline = time.Now().Add(c.Patience)
	}
	if err := c.sock.SetReadDeadline(deadline); err != nil {
		return err
	}
	n, err := c.sock.Read(c.buffer)
	c.unread = c.buffer[:n]
	if n == len(c.buffer) && n < mqttBufferMax {
		c.buffer = make([]byte, 2*n)
	}
	return err
}

// Expect is Receive for a packet that must be of the type and report no failure.
func (c *MQTTClient) Expect(t mqttwire.Type) (*mqttwire.Packet, error) {
	p, err := c.Receive()
	switch {
	case err != nil:
		return nil, fmt.Errorf("wait for %v: %w", t, err)
	case p.Type != t || p.Reason.Failed():
		return nil, fmt.Errorf("wait for %v: got %v with %v", t, p.Type, p.Reason)
	}
	return p, nil
}

// Subscribe adds a filter and waits until its QoS is granted. No message may arrive meanwhile.
func (c *MQTTClient) Subscribe(filter string, qos uint8) error {
	c.Queue(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(filter), QoS: qos}}})
	suback, err := c.Expect(mqttwire.SUBACK)
	if err == nil && suback.Reasons[0] != mqttwire.Reason(qos) {
		return fmt.Errorf("subscribe to %s at QoS %d: %v", filter, qos, suback.Reasons[0])
	}
	return err
}

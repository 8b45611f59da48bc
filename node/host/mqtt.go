package host

import (
	"fmt"
	"net"
	"runtime"

	"weir/node/auth"
	"weir/node/broker"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/tcp"
)

// MQTT configures the MQTT port.
type MQTT struct {
	// Listen is the address, "host:port"; port 0 takes any free one.
	Listen string
	// Guard holds the TLS settings, with First set, or nil.
	Guard *tcp.Guard
}

// openMQTT opens the MQTT port, if there is one.
func (h *Host) openMQTT() (err error) {
	m := h.options.MQTT
	if m == nil {
		return nil
	}
	if h.mqtt, err = tcp.Listen(m.Listen, tcp.DescriptorReserve()); err != nil {
		return fmt.Errorf("listen for MQTT clients on %s: %w", m.Listen, err)
	}
	return nil
}

// MQTTAddr returns the address of the MQTT port, or nil.
func (h *Host) MQTTAddr() net.Addr {
	if h.mqtt == nil {
		return nil
	}
	return h.mqtt.Addr()
}

var _ tcp.MQTTHandler = (*connection)(nil)

// Packets implements tcp.MQTTHandler. A CONNECT is authenticated outside the lock first.
func (c *connection) Packets(id ident.Conn, packets []mqttwire.Packet) {
	h := c.host
	h.tracer.Load().receivedPackets(id, packets)
	var result *auth.AuthResult
	if first := &packets[0]; first.Type == mqttwire.CONNECT {
		c.mqttClient = string(first.Connect.ClientID)
		c.mqttVersion.Store(uint32(first.Connect.Version))
		result = h.authenticate(id, func(b *broker.Broker) *auth.AuthResult { return b.ConsiderMQTT(id, first) })
	}
	for {
		packets = packets[h.resident.passClient(c, event.Input{Kind: event.Packets, Conn: id, Packets: packets, Judgement: result}):]
		if len(packets) == 0 {
			return
		}
		h.log.drive()     // the rest may have to wait for its turn
		runtime.Gosched() // let other goroutines take the lock
	}
}

// Malformed implements tcp.MQTTHandler.
func (c *connection) Malformed(id ident.Conn, failure *mqttwire.Failure) {
	c.mqttVersion.Store(uint32(failure.Version))
	c.host.step(event.Input{Kind: event.Malformed, Conn: id, Malformed: failure})
}

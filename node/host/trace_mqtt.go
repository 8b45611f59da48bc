package host

import (
	"context"
	"fmt"
	"strings"

	"weir/spec/ident"
	"weir/transport/mqttwire"
)

// receivedPackets logs incoming MQTT packets.
func (t *tracer) receivedPackets(id ident.Conn, packets []mqttwire.Packet) {
	if c := t.find(id); c != nil && t.traces {
		t.showPackets(c, "<<-", packets)
	}
}

// sentPackets logs the outgoing bytes of an MQTT connection.
func (t *tracer) sentPackets(id ident.Conn, version mqttwire.Version, bytes []byte) {
	c := t.find(id)
	if c == nil || !t.traces {
		return
	}
	if c.packets == nil {
		c.packets = mqttwire.NewClientParser(version, mqttwire.Limits{})
		if mqttwire.Type(bytes[0]>>4) != mqttwire.CONNACK { // a reload has begun the trace, and the parser insists on a beginning
			c.packets.Feed(mqttwire.Append(nil, version, &mqttwire.Packet{Type: mqttwire.CONNACK}), nil)
		}
	}
	for len(bytes) > 0 {
		packets, n, failure := c.packets.Feed(bytes, nil)
		t.showPackets(c, "->>", packets)
		if failure != nil {
			return
		}
		bytes = bytes[n:]
	}
}

func (t *tracer) showPackets(c *traced, arrow string, packets []mqttwire.Packet) {
	for i := range packets {
		p := &packets[i]
		t.log.Log(context.Background(), LevelTrace, fmt.Sprintf("%s - %s [%s]", c.name, arrow, describePacket(p)))
		if p.Type == mqttwire.PUBLISH && !t.options.HeadersOnly {
			t.showPayload(c, arrow, p.Payload)
		}
	}
}

// describePacket formats a packet without its payload, its password and its properties, which may hold credentials.
func describePacket(p *mqttwire.Packet) string {
	var b strings.Builder
	b.WriteString(p.Type.String())
	if p.ID != 0 {
		fmt.Fprintf(&b, " id=%d", p.ID)
	}
	switch p.Type {
	case mqttwire.CONNECT:
		c := p.Connect
		fmt.Fprintf(&b, " version=%v client=%q clean=%v keepalive=%d user=%q", c.Version, c.ClientID, c.CleanStart, c.KeepAlive, c.Username)
		if c.Will != nil {
			fmt.Fprintf(&b, " will=%q", c.Will.Topic)
		}
	case mqttwire.CONNACK:
		fmt.Fprintf(&b, " present=%v", p.SessionPresent)
	case mqttwire.PUBLISH:
		fmt.Fprintf(&b, " %q qos=%d dup=%v retain=%v size=%d", p.Topic, p.QoS, p.Dup, p.Retain, len(p.Payload))
	}
	for _, f := range p.Filters {
		fmt.Fprintf(&b, " %q", f.Topic)
		if p.Type == mqttwire.SUBSCRIBE {
			fmt.Fprintf(&b, " qos=%d", f.QoS)
		}
	}
	for _, reason := range p.Reasons {
		fmt.Fprintf(&b, " %v", reason)
	}
	if p.Reason != mqttwire.Success {
		fmt.Fprintf(&b, " %v", p.Reason)
	}
	return b.String()
}

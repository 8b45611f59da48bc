package world

import (
	"weir/node/auth"
	"weir/node/event"
	"weir/transport/mqttwire"
)

// Device is the client's end of an MQTT connection, in the place of Clients.
type Device struct {
	// Receive brings bytes, which are valid during the call. Lost reports that the link can no longer be used.
	Receive func(data []byte)
	Lost    func()
}

// DialMQTT is like Dial for the MQTT port.
func (w *World) DialMQTT(client, node int, d *Device) *Link {
	l := w.Dial(client, node)
	l.device = d
	return l
}

func (m *machine) openMQTT(l *Link) {
	l.packets = mqttwire.NewParser(mqttwire.Limits{})
	l.mqttTap = m.monitor.TapMQTT(l.ID)
	m.step(event.Input{Kind: event.Opened, Conn: l.ID, Text: clientAddress, ConnType: auth.MQTT})
}

// feedMQTT passes bytes to the node through the production parser.
func (m *machine) feedMQTT(l *Link, data []byte) {
	for len(data) > 0 && !l.refused {
		packets, used, failure := l.packets.Feed(data, nil)
		data = data[used:]
		l.mqttTap.Arrived(packets)
		if len(packets) > 0 {
			m.step(event.Input{Kind: event.Packets, Conn: l.ID, Packets: packets})
		}
		if failure != nil {
			l.refused = true
			m.step(event.Input{Kind: event.Malformed, Conn: l.ID, Malformed: failure})
		}
	}
}

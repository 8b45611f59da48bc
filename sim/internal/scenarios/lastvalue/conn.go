package lastvalue

import (
	"weir/sim/internal/sites"
	"weir/sim/world"
	"weir/transport/mqttwire"
)

// firstClient is the client number of the first MQTT connection, above those of the NATS clients.
const firstClient = 1000

// conn is a connection of MQTT 5.
type conn struct {
	site   *sites.Site
	server int
	link   *world.Link
	// ending is set once the server has a reason to close it.
	ending bool
}

// dial connects to any server of a site, and waits for CONNACK. handle gets all later packets.
func (r *run) dial(site *sites.Site, connect *mqttwire.Packet, handle func(*conn, *mqttwire.Packet)) *conn {
	c, open := &conn{site: site, server: r.rand.Below(site.Machines())}, false
	parser := mqttwire.NewClientParser(mqttwire.V5, mqttwire.Limits{})
	receive := func(data []byte) {
		for len(data) > 0 && !r.Failed() {
			packets, used, failure := parser.Feed(data, nil)
			data = data[used:]
			for i := range packets {
				if packets[i].Type == mqttwire.CONNACK {
					open = !packets[i].Reason.Failed()
				} else {
					handle(c, &packets[i])
				}
			}
			if failure != nil {
				r.Fail("mqtt-malformed", "%s got a packet that no server may send: %s", connect.Connect.ClientID, failure.Text)
			}
		}
	}
	lost := func() {
		switch {
		case c.ending:
		case r.HasFaults():
			r.Fail(sites.NoProgress, "%s has lost its connection", connect.Connect.ClientID)
		default:
			r.Fail("mqtt-closed", "a healthy server has closed %s", connect.Connect.ClientID)
		}
	}

	r.conns++
	c.link = site.DialMQTT(firstClient+r.conns, c.server, &world.Device{Receive: receive, Lost: lost})
	c.send(connect)
	r.Expect("CONNACK", func() bool { return open })
	return c
}

func (c *conn) send(p *mqttwire.Packet) { c.site.Send(c.link, mqttwire.Append(nil, mqttwire.V5, p)) }

func (c *conn) disconnect() {
	c.ending = true
	c.send(&mqttwire.Packet{Type: mqttwire.DISCONNECT})
	c.site.Hangup(c.link)
}

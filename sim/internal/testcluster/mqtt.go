package testcluster

import (
	"cmp"
	"fmt"
	"net"

	"weir/disk/memfs"
	"weir/node/event"
	"weir/transport/mqttwire"
)

// MQTTAddress implements weirtest.Cluster.MQTTAddress.
func (c *Cluster) MQTTAddress(server int) string {
	c.t.Helper()
	c.check([]int{server})
	return c.servers[server].mqttAddress()
}

func (s *server) mqttAddress() string { return fmt.Sprintf("127.0.0.1:%d", s.mqttPort) }

// MQTTDialer implements weirtest.Cluster.MQTTDialer.
func (c *Cluster) MQTTDialer() func(address string) (net.Conn, error) {
	if !c.virtual {
		return func(address string) (net.Conn, error) { return net.Dial("tcp", address) }
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients++
	client := c.clients
	return func(address string) (net.Conn, error) {
		for i, s := range c.servers {
			if s.mqttAddress() != address {
				continue
			}
			near, far := net.Pipe()
			if c.admit(&conn{sock: far, client: client, server: i, packets: c.newMQTTParser()}) == nil {
				return nil, fmt.Errorf("%s does not run", name(i))
			}
			return &clientEnd{Conn: near, greeted: true}, nil
		}
		return nil, fmt.Errorf("no server has the MQTT address %s", address)
	}
}

func (c *Cluster) newMQTTParser() *mqttwire.Parser {
	return mqttwire.NewParser(mqttwire.LimitsFor(c.rules.Load().engine.Limits.PayloadBytes))
}

// feedPackets brings bytes of an MQTT client to the node, and returns those that the server has not read.
func (s *server) feedPackets(l *conn, data []byte) (rest []byte) {
	for len(data) > 0 && s.reads(l) {
		packets, used, failure := l.packets.Feed(data, nil)
		if s.c.virtual {
			s.c.digest += memfs.Hash(l.client, string(data[:used]), uint64(s.c.now), uint64(l.server))
		}
		data = data[used:]
		if len(packets) > 0 && packets[0].Type == mqttwire.CONNECT {
			connect := packets[0].Connect
			s.c.secrets.add(string(connect.Username), string(connect.Password))
			l.name, l.label = fmt.Sprintf("MQTT client %q", connect.ClientID), cmp.Or(string(connect.ClientID), l.label)
			l.setOwner(string(connect.ClientID))
			l.device, s.c.barred.hasDevices = newDeviceLog(l, connect.Version), true
		}
		aimable := func(p mqttwire.Packet) message {
			p.Payload = s.c.secrets.beginning(p.Payload)
			return l.conversation.fromMQTTClient(&p)
		}
		s.c.pass(l, describe(s.c, packets, aimable), func(from, to int) {
			for i := from; i < to && l.device != nil; i++ {
				l.device.noteInput(&packets[i])
			}
			s.receive(l, event.Input{Kind: event.Packets, Conn: l.id, Packets: packets[from:to]})
		})
		if failure != nil && !l.broken {
			l.whenFlowing(func() {
				l.refused = true
				s.receive(l, event.Input{Kind: event.Malformed, Conn: l.id, Malformed: failure})
			})
		}
	}
	return data
}

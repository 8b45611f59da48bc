package host

import (
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"weir/transport/mqttwire"
)

// sendPackets sends MQTT packets in one write.
func (s *schedule) sendPackets(conn net.Conn, packets ...mqttwire.Packet) {
	var data []byte
	for i := range packets {
		data = mqttwire.Append(data, mqttwire.V311, &packets[i])
	}
	_, err := conn.Write(data)
	s.must(err)
}

func (s *schedule) dialMQTT() net.Conn {
	conn, err := net.Dial("tcp", s.host.MQTTAddr().String())
	s.must(err)
	s.t.Cleanup(func() { _ = conn.Close() })
	s.must(conn.SetDeadline(time.Now().Add(patience)))
	return conn
}

func (s *schedule) awaitConnack(conn net.Conn) {
	var connack [4]byte
	_, err := io.ReadFull(conn, connack[:])
	if s.must(err); connack[3] != 0 {
		s.t.Fatalf("the CONNACK is %x", connack)
	}
}

func connectAs(clientID string) mqttwire.Packet {
	return mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{
		Version: mqttwire.V311, CleanStart: true, ClientID: []byte(clientID), Will: &mqttwire.Will{Topic: []byte("will")},
	}}
}

func TestMQTTReconnectFollowsTheLastPacketsOfTheOldConnection(t *testing.T) {
	for _, c := range []struct {
		before, after int // the publishes that precede the DISCONNECT, and those that follow the new CONNECT
		clientID      string
		old, next     inputLane
	}{
		{before: 10, clientID: "device", old: mediumLane, next: mediumLane},
		{before: 100, clientID: "device", old: bulkLane, next: bulkLane},
		{before: 1, after: 10, clientID: "device", old: smallLane, next: smallLane},
		{before: 100, clientID: "bystander", old: bulkLane, next: smallLane},
	} {
		t.Run(fmt.Sprint(c.clientID, c.before), func(t *testing.T) {
			h := newHost(t, t.TempDir(), func(o *Options) { o.MQTT = &MQTT{Listen: "127.0.0.1:0"} })
			defer func() { _ = h.Shutdown() }()
			s := schedule{t: t, host: h}
			subscriber := talk(t, h, "SUB reading 1\r\nSUB will 2\r\n")
			old, next := s.dialMQTT(), s.dialMQTT()
			s.sendPackets(old, connectAs("device"))
			s.awaitConnack(old)

			// The test takes the duty to serve the queue, so that inputs wait while logins can still get the engine's lock.
			s.await("the queue to be free", func() bool { return h.resident.queue.served.CompareAndSwap(false, true) })
			reading := []mqttwire.Packet{{Type: mqttwire.PUBLISH, Topic: []byte("reading")}}
			s.sendPackets(old, append(slices.Repeat(reading, c.before), mqttwire.Packet{Type: mqttwire.DISCONNECT})...)
			s.awaitQueued(c.old, 1)
			s.sendPackets(next, slices.Insert(slices.Repeat(reading, c.after), 0, connectAs(c.clientID))...)
			s.await("the CONNECT to be queued", func() bool { return h.queued(smallLane)+h.queued(mediumLane)+h.queued(bulkLane) == 2 })
			if n := h.queued(c.next); n == 0 || c.next == c.old && n != 2 {
				t.Errorf("the CONNECT does not wait in %v", c.next)
			}
			h.resident.run()
			if t.Failed() {
				return
			}

			s.awaitConnack(next)
			for i := range c.before + c.after {
				if subject, _, _ := subscriber.next(); subject != "reading" {
					t.Fatalf("message %d is on %q", i, subject)
				}
			}
			if wills := subscriber.countUntilPong("will"); wills > 0 {
				t.Error("the will is published after a DISCONNECT")
			}
			h.resident.queue.mu.Lock()
			defer h.resident.queue.mu.Unlock()
			if len(h.resident.queue.mqtt) > 0 {
				t.Errorf("the queue still counts %v", h.resident.queue.mqtt)
			}
		})
	}
}

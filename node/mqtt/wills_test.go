package mqtt_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"weir/node/mqtt"
	"weir/transport/mqttwire"
)

func TestWillsOfAFleetDoNotFloodAFullStream(t *testing.T) {
	const fleet = 1000
	c := newCluster(t, 1, unchanged)
	n := newNative(c.servers[0], "")
	n.send(`PUB $JS.API.STREAM.CREATE.S _INBOX.1|{"name":"S","subjects":["w"],"max_msgs":1,"discard":"new"}`)
	c.wait(time.Second)
	n.send("PUB w|filler")
	n.send("SUB $MQTT.inbox.> 1")
	answers := func(text string, during time.Duration) int {
		n.got = nil
		c.wait(during)
		return strings.Count(strings.Join(n.got, "\n"), text)
	}

	for i := range fleet {
		d := newDevice(c.servers[0], mqttwire.V311)
		d.send(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: connectOf(strconv.Itoa(i), parseOptions([]string{"will=w:gone"}))})
		c.wait(0)
		d.drop()
	}
	c.wait(time.Second)
	const ticks = 10 // in five seconds
	if refused := answers("maximum messages exceeded", 5*time.Second); refused != ticks*mqtt.WillProbesMax {
		t.Errorf("the full stream has refused %d wills in five seconds", refused)
	}

	n.send(`PUB $JS.API.STREAM.UPDATE.S _INBOX.1|{"name":"S","subjects":["w"]}`)
	if stored := answers(`{"stream":"S","seq":`, 2*time.Second); stored != fleet {
		t.Errorf("the stream has stored %d wills within two seconds of getting room", stored)
	}
}

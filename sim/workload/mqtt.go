package workload

import (
	"weir/sim/internal/devices"
	"weir/sim/world"
)

// firstDevice is the client number of the first MQTT client, above those of all others.
const firstDevice = 1000

// dialMQTT implements devices.Dial.
func (l *Workload) dialMQTT(device int, receive func([]byte), lost func()) devices.Conn {
	node := l.world.Key().Below(uint64(l.world.Machines()), "server of a device", uint64(device), uint64(l.world.Now()))
	return mqttConn{l.world, l.world.DialMQTT(firstDevice+device, int(node), &world.Device{Receive: receive, Lost: lost})}
}

type mqttConn struct {
	world *world.World
	link  *world.Link
}

func (c mqttConn) Send(data []byte) { c.world.Send(c.link, data) }
func (c mqttConn) Hangup()          { c.world.Hangup(c.link) }

package devices

import (
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// Row is the MQTT clients as a scenario.
var Row = scenario.Row{
	Name: "mqtt", PerMille: 200, Profile: "mqtt",
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Buggify:  buggifySites,
	In:       func(p *plan.Plan) bool { return p.MQTT != nil },
	Draw:     draw,
	Start:    start,
}

var buggifySites = []string{"wrap-packet-ids", "short-mqtt-commands", "short-mqtt-runs"}

func draw(d *scenario.Draw) {
	d.Plan.MQTT = new(d.Spread(d.Rand.Between(20, 60)))
	d.Plan.MQTTReusesIDs = d.Plan.Plant == "" && d.Rand.Chance(500)
}

// firstDevice is the client number of the first MQTT client, above those of all others.
const firstDevice = 1000

func start(e *scenario.Env) scenario.Running {
	return scenario.Running{Done: Start(e.Connect(""), dialer(e.World), e.Plan).Done}
}

func dialer(w *world.World) Dial {
	return func(device int, receive func([]byte), lost func()) Conn {
		node := w.Key().Below(uint64(w.Machines()), "server of a device", uint64(device), uint64(w.Now()))
		return mqttConn{w, w.DialMQTT(firstDevice+device, int(node), &world.Device{Receive: receive, Lost: lost})}
	}
}

type mqttConn struct {
	world *world.World
	link  *world.Link
}

func (c mqttConn) Send(data []byte) { c.world.Send(c.link, data) }
func (c mqttConn) Hangup()          { c.world.Hangup(c.link) }

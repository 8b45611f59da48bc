package lastvalue

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
	"weir/transport/mqttwire"
)

// workshop has a worker that sits on its jobs while others send it messages, from any server and by both ways. It gets them at QoS 0, and
// each has to arrive without a further acknowledgement unless an earlier message of its publisher or topic is outstanding.
type workshop struct {
	run    *run
	worker *conn
	// notes are in the order of publishing, and unacked are the packet ids of the jobs that the worker has.
	notes   []*note
	unacked []uint16
}

// note is a message for the worker.
type note struct {
	publisher      int
	topic, payload string
	// queued is set if it may be in the worker's queue, which it leaves in turn: it is a job, or went through the log behind one.
	queued, arrived bool
}

// The topics have three levels, which keeps them from the dashboards.
const jobTopic = "shop/jobs/all"

func (r *run) runWorkshop(site *sites.Site) {
	w := &workshop{run: r}
	w.hire(site)

	var clients []*conn
	for i := range 3 {
		clients = append(clients, r.dial(site, connectAs(fmt.Sprint("colleague ", i)), func(*conn, *mqttwire.Packet) {}))
	}
	service := site.Connect(r.rand.Below(site.Machines()))
	r.Sleep(quietTime)

	for range 6 {
		w.publish(clients, 0, jobTopic, 1)
	}
	for range 14 {
		w.expectUnhindered()

		level := keyed.Pick(r.rand, "a", "b", "c", "d")
		switch r.rand.Below(10) {
		case 0:
			w.acknowledge()
		case 1:
			w.publish(clients, r.rand.Below(2), jobTopic, 1)
		case 2, 3:
			service.Publish("shop.notes."+level, []byte(w.add(len(clients), "shop/notes/"+level).payload))
		case 4:
			service.RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_weir", nil, func(*sites.Message) {})
		default:
			w.publish(clients, r.rand.Below(len(clients)), "shop/notes/"+level, keyed.Pick[uint8](r.rand, 0, 0, 1))
		}
	}

	w.expectUnhindered() // the last note may still be on its way
	for len(w.unacked) > 0 && !r.Failed() {
		w.acknowledge()
		w.expectUnhindered()
	}
	if at := slices.IndexFunc(w.notes, func(n *note) bool { return !n.arrived }); at >= 0 {
		r.Fail("mqtt-lost", "the worker never got %s", w.notes[at].payload)
	}
}

func connectAs(id string) *mqttwire.Packet {
	return &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{ClientID: []byte(id), CleanStart: true}}
}

func (w *workshop) hire(site *sites.Site) {
	r, p := w.run, connectAs("worker")
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, 2)
	w.worker = r.dial(site, p, w.received)

	w.worker.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{
		{Topic: []byte(keyed.Pick(r.rand, "", "$share/shop/") + jobTopic), QoS: 1},
		{Topic: []byte(keyed.Pick(r.rand, "", "$share/shop/") + "shop/notes/+")},
	}})
}

func (w *workshop) add(publisher int, topic string) *note {
	n := &note{publisher: publisher, topic: topic, payload: fmt.Sprintf("%s#%d of client %d", topic, len(w.notes), publisher)}
	w.notes = append(w.notes, n)
	return n
}

func (w *workshop) publish(clients []*conn, publisher int, topic string, qos uint8) {
	n := w.add(publisher, topic)
	n.queued = topic == jobTopic || qos > 0 && w.obstacle(n) != nil
	clients[publisher].send(&mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(len(w.notes)), QoS: qos, Topic: []byte(topic), Payload: []byte(n.payload)})
}

// obstacle returns an earlier note of the same publisher or topic that has not arrived, or nil.
func (w *workshop) obstacle(n *note) *note {
	for _, earlier := range w.notes[:slices.Index(w.notes, n)] {
		if !earlier.arrived && (earlier.publisher == n.publisher || earlier.topic == n.topic) {
			return earlier
		}
	}
	return nil
}

func (w *workshop) received(_ *conn, p *mqttwire.Packet) {
	if p.Type != mqttwire.PUBLISH {
		return
	}
	at := slices.IndexFunc(w.notes, func(n *note) bool { return !n.arrived && n.payload == string(p.Payload) })
	if at < 0 {
		w.run.Fail("mqtt-doubled", "the worker got %q, which is not outstanding", p.Payload)
		return
	}

	n := w.notes[at]
	if earlier := w.obstacle(n); earlier != nil {
		w.run.Fail("mqtt-order", "the worker got %s before %s", n.payload, earlier.payload)
	}
	n.arrived = true
	if p.QoS > 0 {
		w.unacked = append(w.unacked, p.ID)
	}
}

func (w *workshop) acknowledge() {
	if len(w.unacked) > 0 {
		w.worker.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: w.unacked[0]})
		w.unacked = w.unacked[1:]
	}
}

// expectUnhindered pauses, which also decides the order of two publishers, and then reports a note that waits without a reason.
func (w *workshop) expectUnhindered() {
	w.run.Sleep(1500 * time.Millisecond)
	for _, n := range w.notes {
		if !n.arrived && !n.queued && w.obstacle(n) == nil {
			w.run.Fail("mqtt-held-up", "%s waits for the worker behind messages of other clients and topics", n.payload)
		}
	}
}

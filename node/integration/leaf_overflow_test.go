package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/transport/mqttwire"
)

const oneTick = time.Duration(engine.TickNanosDefault)

// publishTo has a device publish once to each topic, at QoS 1.
func (c *commander) publishTo(topics ...string) {
	for _, topic := range topics {
		c.sent = append(c.sent, topic)
		c.rig.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(len(c.sent)), QoS: 1, Topic: []byte(topic)})
	}
}

// backlogOf returns how many messages a site still has for its hub.
func backlogOf(site *rig) int {
	return int(source{site}.Snapshot(monitor.Want{LeafQueues: true}).LeafQueues[0].Backlog())
}

func TestResponseOnAnInboxDoesNotStopAStreamForASite(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["*.shop.*"],"no_ack":true}`)
	f.newCommander(site, "admin").publishTo("_INBOX/shop/1", "_R_/shop/1", "readings/shop/meter")
	f.runFor(time.Second)
	if stored := f.stored(hub, "AUDIT"); stored != 1 || !f.holds(hub, "AUDIT", "readings.shop.meter") {
		t.Errorf("the stream has %d messages, want only the reading:\n%s", stored, &f.log)
	}
}

func TestParkedResponseIsDroppedWhenItsStreamGivesUpInboxes(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.AUDIT", `{"name":"AUDIT","subjects":["_INBOX.shop.*","readings.>"],"no_ack":true,"discard":"new","max_msgs":1}`)
	f.newCommander(site, "admin").publishTo("readings/shop/first", "_INBOX/shop/1", "readings/shop/second")
	f.runFor(2 * time.Second)

	f.must(hub, "STREAM.UPDATE.AUDIT", `{"name":"AUDIT","subjects":["*.shop.*"],"no_ack":true}`)
	f.runFor(2 * time.Second)
	if stored := f.stored(hub, "AUDIT"); stored != 2 || !f.holds(hub, "AUDIT", "readings.shop.second") {
		t.Errorf("the stream has %d messages, want the two readings:\n%s", stored, &f.log)
	}
}

func TestOverflowOfAMappedSubjectStaysAtTheSite(t *testing.T) {
	const readings = 120
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, limitedTo(2<<20), func(c *engine.Config) {
		toKept := []exports.Destination{{Subject: "kept.$1", Weight: 100}}
		c.Shared = []exports.Account{{Name: "$G", Mappings: []exports.Mapping{{Subject: "readings.*", Destinations: toKept}}}}
	})
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["kept.meter"],"storage":"memory","discard":"new","max_msgs":1}`)
	f.must(hub, "STREAM.CREATE.OTHER", `{"name":"OTHER","subjects":["kept.alarm"]}`)
	f.connectDevice(site, commanderConn, "admin")
	f.connectDevice(site, valveConn, "admin")
	for id := range uint16(readings) {
		reading := mqttwire.Packet{Type: mqttwire.PUBLISH, ID: id + 1, QoS: 1, Topic: []byte("readings/meter"), Payload: make([]byte, 32<<10)}
		site.sendPacket(commanderConn, reading)
		f.runFor(oneTick)
	}
	site.publishReadings(valveConn, "alarm") // the same mapping takes it to the other stream
	f.runFor(time.Second)
	if f.stored(hub, "OTHER") != 1 {
		t.Error("the message of another device waits for the stream")
	}

	f.must(hub, "STREAM.UPDATE.R", `{"name":"R","subjects":["kept.meter"],"storage":"memory"}`)
	f.runFor(5 * time.Second)
	if stored := f.stored(hub, "R"); stored != readings {
		t.Errorf("the hub has %d of %d readings:\n%s", stored, readings, &f.log)
	}
}

// Sites of an older release go on sending, so the queue of a busy stream may never be quite empty.
func TestSitesResumeBeforeTheQueueOfAStreamIsEmpty(t *testing.T) {
	const readings = 100
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, limitedTo(2<<20))
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	declare := func(verb string, maxMsgs int) {
		f.must(hub, "STREAM."+verb+".R", fmt.Sprintf(`{"name":"R","subjects":["t"],"storage":"memory","discard":"new","max_msgs":%d}`, maxMsgs))
		f.runFor(3 * time.Second)
	}
	declare("CREATE", 1)
	meter := f.newCommander(site, "admin")
	for range readings {
		meter.publishSized(8 << 10)
		f.runFor(oneTick)
	}
	kept := backlogOf(site)
	crossed := readings - kept

	declare("UPDATE", crossed/2)
	if backlog := backlogOf(site); kept == 0 || backlog != kept {
		t.Errorf("when the stream has taken half of its queue, the site has %d of the %d readings that it kept", backlog, kept)
	}
	declare("UPDATE", crossed-1)
	if backlog := backlogOf(site); backlog != 0 {
		t.Errorf("when the stream has taken all of its queue but one, the site still keeps %d readings", backlog)
	}
}

func TestFullSubjectOfAWorkQueueIsFilledAsFastAsItIsEmptied(t *testing.T) {
	const jobs = 20
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.JOBS",
		`{"name":"JOBS","subjects":["t"],"retention":"workqueue","discard":"new","discard_new_per_subject":true,"max_msgs_per_subject":1}`)
	c, worker := f.newCommander(site, "admin"), f.login(hub, "admin", "_INBOX.worker")
	for range jobs {
		c.publish(1)
	}

	// The worker removes a job in each tick, and gets twice the time that it needs.
	for range 2 * jobs {
		hub.pub(worker, "$JS.API.STREAM.PURGE.JOBS", "_INBOX.worker", "")
		f.settle()
		f.runFor(oneTick)
	}
	if info := f.must(hub, "STREAM.INFO.JOBS", ""); !strings.Contains(info, fmt.Sprintf(`"last_seq":%d,`, jobs)) {
		t.Errorf("the stream has not got all %d jobs: %s", jobs, info)
	}
}

package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/peerwire"
)

func listensForMQTT(c *engine.Config) { c.MQTT.MaxAckPending = 1024 }

// limitedTo sets max_file_store.
func limitedTo(bytes int64) func(*engine.Config) {
	return func(c *engine.Config) { c.JetStream.Limits.ServerMaxStore = bytes }
}

// stored returns the number of messages in a stream.
func (f *linkedSites) stored(r *rig, stream string) (messages int) {
	f.t.Helper()
	fmt.Sscan(regexp.MustCompile(`"messages":(\d+)`).FindStringSubmatch(f.must(r, "STREAM.INFO."+stream, ""))[1], &messages)
	return messages
}

// publishSized is publish at QoS 1 with a longer payload.
func (c *commander) publishSized(bytes int) {
	c.sent = append(c.sent, fmt.Sprintf("<%d>", len(c.sent)))
	payload := fmt.Appendf(nil, "%-*s", bytes, c.sent[len(c.sent)-1])
	c.rig.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(len(c.sent)), QoS: 1, Topic: []byte("t"), Payload: payload})
}

func TestOverflowOfAStreamStaysAtTheSite(t *testing.T) {
	const meterMessages, hubBytes = 120, 2 << 20 // the queue of the stream may hold half of the readings
	for _, hold := range []rules.Version{0, rules.Oldest} {
		users := usersNamed(t, nil)
		f := newLinkedSites(t, users, 0, limitedTo(hubBytes))
		hub := f.hub.rigs[0]
		site := f.addSite(0, users, event.Uplink{User: "admin"}, func(c *engine.Config) { c.HoldVersion = hold })
		f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"],"storage":"memory","discard":"new","max_msgs":1}`)
		f.must(hub, "STREAM.CREATE.OTHER", `{"name":"OTHER","subjects":["readings.>"]}`)
		meter := f.newCommander(site, "admin")
		f.connectDevice(site, valveConn, "admin")
		for range meterMessages {
			meter.publishSized(32 << 10)
			f.runFor(time.Duration(engine.TickNanosDefault))
		}
		site.publishReadings(valveConn, "alarm")
		f.runFor(time.Second)

		// A site of the previous release loses nothing either, but is not told which messages to keep.
		if hold == 0 && f.stored(hub, "OTHER") != 1 {
			t.Error("the message of another device waits for the stream")
		}
		names := func(p monitor.Problem) bool {
			return p.Kind == monitor.ProblemLeafBacklog && strings.Contains(p.What, `the stream "R"`)
		}
		if problems := monitor.Problems(source{site}); slices.ContainsFunc(problems, names) != (hold == 0) {
			t.Errorf("pinned to %v, the site has the problems %v", hold, problems)
		}

		f.must(hub, "STREAM.UPDATE.R", `{"name":"R","subjects":["t"],"storage":"memory","discard":"new"}`)
		f.runFor(5 * time.Second)
		if readings, alarms := f.stored(hub, "R"), f.stored(hub, "OTHER"); readings != meterMessages || alarms != 1 {
			t.Errorf("pinned to %v, the hub has %d readings and %d alarms:\n%s", hold, readings, alarms, &f.log)
		}
	}
}

// After an outage, each site sends a whole window at once. Together, those exceed what the hub may keep for the stream.
func TestWindowsOfSeveralSitesDoNotOverflowTheQueueOfAStream(t *testing.T) {
	const sites, perSite = 4, 24
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, limitedTo(64<<10))
	hub := f.hub.rigs[0]
	declare := func(verb string, maxMsgs int) {
		f.must(hub, "STREAM."+verb+".R", fmt.Sprintf(`{"name":"R","subjects":["t"],"storage":"memory","discard":"new","max_msgs":%d}`, maxMsgs))
	}
	declare("CREATE", sites*perSite)

	var meters []*commander
	for i := range sites {
		site := f.addSite(0, users, event.Uplink{User: "admin"}, func(c *engine.Config) { c.Server += ident.Server(77 + i) })
		meters = append(meters, f.newCommander(site, "admin"))
	}
	// The first burst widens the windows, and fills the stream.
	for range 2 {
		for _, meter := range meters {
			for range perSite {
				meter.publishSized(32 << 10)
			}
		}
		f.runFor(2 * time.Second)
	}

	declare("UPDATE", -1)
	f.runFor(10 * time.Second)
	if stored := f.stored(hub, "R"); stored != 2*sites*perSite {
		t.Errorf("the hub has %d of %d readings:\n%s", stored, 2*sites*perSite, &f.log)
	}
}

func TestCleanSessionMissesNothingWhileTheHubRefusesToPark(t *testing.T) {
	const readings, commands = 8, 40
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"],"discard":"new","max_msgs":1}`)
	meter := f.newCommander(site, "admin")
	f.connectDevice(hub, commanderConn, "admin")
	// The hub's sessions have room for commands, but not for a reading.
	f.must(hub, "STREAM.UPDATE."+mqtt.StreamName, `{"name":"$MQTT_weir","subjects":["$MQTT.weir.>"],"num_replicas":2,"max_bytes":65536}`)

	site.out[valveConn] = &strings.Builder{}
	site.node.Step(event.Input{Kind: event.Opened, Conn: valveConn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	site.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, CleanStart: true}})
	site.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("readings/+"), QoS: 1}}})
	f.runFor(time.Second)

	for range readings {
		meter.publishSized(128 << 10)
	}
	for range commands {
		hub.publishReadings(commanderConn, "valve")
		f.runFor(100 * time.Millisecond)
	}
	f.must(hub, "STREAM.UPDATE.R", `{"name":"R","subjects":["t"]}`)
	f.runFor(2 * time.Second)
	if got, stored := strings.Count(site.read(valveConn), "readings/valve"), f.stored(hub, "R"); got != commands || stored != readings {
		t.Errorf("the valve has got %d of %d commands, and the hub %d of %d readings:\n%s", got, commands, stored, readings, &f.log)
	}
}

func TestFullSubjectOfAWorkQueueIsWaitedFor(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"})
	f.must(hub, "STREAM.CREATE.JOBS",
		`{"name":"JOBS","subjects":["t"],"retention":"workqueue","discard":"new","discard_new_per_subject":true,"max_msgs_per_subject":1}`)
	c := f.newCommander(site, "admin")
	c.publish(1)
	c.publish(1)
	f.runFor(2 * time.Second)

	f.must(hub, "STREAM.MSG.DELETE.JOBS", `{"seq":1}`)
	f.runFor(2 * time.Second)
	if !f.holds(hub, "JOBS", "t") {
		t.Errorf("the second job is lost:\n%s", &f.log)
	}
}

func TestFullSiteStoresInTheReserveOrRefuses(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"}, limitedTo(64<<10))
	f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"]}`)
	c, got := f.newCommander(site, "admin"), f.connectValve(hub, "state")
	f.must(site, "STREAM.CREATE.FILL", `{"name":"FILL"}`)
	for !strings.Contains(f.ask(site, "admin", "FILL", strings.Repeat("x", 32<<10)), `"error"`) {
	}

	heal := f.cutLink()
	c.publish(1)
	f.runFor(time.Second)
	heal(event.Uplink{User: "admin"})
	expectStored := func(when string) {
		t.Helper()
		if stored := f.stored(hub, "R"); stored != 1 {
			t.Errorf("%s, the hub has %d readings", when, stored)
		}
	}
	expectStored("after an outage")

	// Retained values use the reserve up.
	retain := func(topic string, payload []byte) {
		site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, Retain: true, Topic: []byte(topic), Payload: payload})
		f.runFor(time.Duration(engine.TickNanosDefault))
	}
	for i := range multiraft.LinkReserveBytes / (512 << 10) {
		retain(fmt.Sprint("large/", i), make([]byte, 512<<10))
	}
	for size := 256 << 10; size > 0; size /= 2 {
		retain(fmt.Sprint("small/", size), make([]byte, size))
	}
	retain("state", []byte("<0>"))
	f.runFor(time.Second)
	if want := []string{"<0>"}; !slices.Equal(got(), want) {
		t.Errorf("a subscriber at the hub has got %v of a value that the site has refused", got())
	}

	site.read(commanderConn)
	c.publish(1)
	f.runFor(time.Second)
	if answer := site.read(commanderConn); answer != "" {
		t.Errorf("a reading that cannot be stored is answered with %q", answer)
	}
	expectStored("without storage")
}

// An abandoned session holds two fifths of a site's storage when the link fails. The link's queue still gets its third, and no more.
func TestAbandonedSessionDoesNotShrinkTheQueueOfALink(t *testing.T) {
	const limit, size = 20 << 20, 256 << 10
	const room = (limit + multiraft.LinkReserveBytes) / size
	for _, c := range []struct{ sent, least, most int }{{room / 4, room / 4, room / 4}, {room / 2, room / 4, room / 3}} {
		users, uplink := usersNamed(t, nil), event.Uplink{User: "admin"}
		f := newLinkedSites(t, users, 0)
		hub, site := f.hub.rigs[0], f.addSite(0, users, uplink, limitedTo(limit))
		f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"]}`)
		meter := f.newCommander(site, "admin")
		f.connectValve(site, "local")
		site.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.DISCONNECT})

		heal := f.cutLink()
		for i := range room * 2 / 5 {
			site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: uint16(i + 1), QoS: 1, Topic: []byte("local"), Payload: make([]byte, size)})
			f.runFor(time.Duration(engine.TickNanosDefault))
		}
		for range c.sent {
			meter.publishSized(size)
			f.runFor(time.Duration(engine.TickNanosDefault))
		}
		heal(uplink)

		if stored := f.stored(hub, "R"); stored < c.least || stored > c.most {
			t.Errorf("the hub has %d of %d readings, want %d to %d:\n%s", stored, c.sent, c.least, c.most, &f.log)
		}
	}
}

// The queue of a dead link has its third of a site's storage before a session goes offline. That session gets half of the rest.
func TestQueueOfADeadLinkLeavesASessionAThird(t *testing.T) {
	const limit, size = 20 << 20, 256 << 10
	const room = (limit + multiraft.LinkReserveBytes) / size
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	site := f.addSite(0, users, event.Uplink{User: "admin"}, limitedTo(limit))
	f.must(f.hub.rigs[0], "STREAM.CREATE.R", `{"name":"R","subjects":["t"]}`)
	meter := f.newCommander(site, "admin")
	f.connectValve(site, "local")
	site.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.DISCONNECT})

	f.cutLink()
	for range room / 2 {
		meter.publishSized(size)
		f.runFor(time.Duration(engine.TickNanosDefault))
	}
	site.read(commanderConn)

	accepted := 0
	for ; accepted < room/2; accepted++ {
		site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("local"), Payload: make([]byte, size)})
		f.runFor(time.Duration(engine.TickNanosDefault))
		const puback = "\x40\x02\x00\x01"
		if site.read(commanderConn) != puback {
			break
		}
	}
	if least, most := room*3/10, room*2/5; accepted < least || accepted > most {
		t.Errorf("the session has taken %d messages, want %d to %d:\n%s", accepted, least, most, &f.log)
	}
}

func TestNoQueueBeginsWhileTheHubHasNoRoomForSessions(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, limitedTo(jsapi.NoCapacity))
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"}, listensForMQTT)
	f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"],"storage":"memory"}`)
	c := f.newCommander(site, "admin")
	for range 2 {
		c.publish(1)
		f.runFor(time.Second)
		if stored := f.stored(hub, "R"); stored != len(c.sent) {
			t.Errorf("the hub has %d of %d readings", stored, len(c.sent))
		}
		f.cutLink()(event.Uplink{User: "admin"})
	}
}

func TestHubWithoutClientsGetsOnlyWhatItsStreamsWant(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, func(c *engine.Config) { c.LeafNodes.Isolate = true })
	hub, site := f.hub.rigs[0], f.addSite(0, users, event.Uplink{User: "admin"}, listensForMQTT)
	f.must(hub, "STREAM.CREATE.R", `{"name":"R","subjects":["t"]}`)
	c := f.newCommander(site, "admin")
	site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.PUBLISH, Retain: true, Topic: []byte("local"), Payload: []byte("on")})
	c.publish(1)
	f.runFor(time.Second)
	if readings, values := f.stored(hub, "R"), f.stored(hub, mqtt.StreamName); readings != 1 || values != 0 {
		t.Errorf("the hub has %d readings and %d values", readings, values)
	}
}

// newImportingHub returns a hub whose user admin has the account PLANT, from which the account of the user office imports the topic t.
func newImportingHub(t *testing.T) *linkedSites {
	hubUsers, err := auth.New(auth.Config{NoAuthUser: "admin", Users: []auth.User{
		{Name: "admin", Password: "p", Account: "PLANT"}, {Name: "office", Password: "p", Account: "OFFICE"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return newLinkedSites(t, hubUsers, 0, func(c *engine.Config) {
		unlimited := jsapi.Unlimited()
		c.Accounts = []engine.Account{{Name: "PLANT", JetStream: &unlimited}, {Name: "OFFICE", JetStream: &unlimited}}
		c.Shared = []exports.Account{
			{Name: "PLANT", Exports: []exports.Export{{Kind: exports.Stream, Subject: "t"}}},
			{Name: "OFFICE", Imports: []exports.Import{{Kind: exports.Stream, Account: "PLANT", Subject: "t"}}},
		}
	})
}

func TestImportedMessageOfASiteEntersTheQueueOfAnotherSite(t *testing.T) {
	f := newImportingHub(t)
	users := usersNamed(t, nil)
	office := f.addSite(1, users, event.Uplink{User: "office"}, func(c *engine.Config) { c.Server = 77 })
	factory := f.addSite(0, users, event.Uplink{User: "admin"})
	got, c := f.connectValve(office, "t"), f.newCommander(factory, "admin")
	for _, qos := range []uint8{1, 0, 1, 0} {
		c.publish(qos)
		f.runFor(time.Second)
	}

	toFactory := f.wires[1]
	heal := f.cutLink()
	f.wires = append(f.wires, toFactory)
	c.publish(1)
	f.runFor(time.Second)
	heal(event.Uplink{User: "office"})
	if !slices.Equal(got(), c.sent) {
		t.Errorf("the device at the office has got %v", got())
	}
}

func TestImporterGetsAMessageOfALinkOnce(t *testing.T) {
	// One of the two servers has to send its imports to the leader of the importer's sessions, and those are held up.
	for server := range 2 {
		for _, fault := range []string{"the server restarts", "the link breaks", "the importer stays out of reach"} {
			f := newImportingHub(t)
			office := f.hub.rigs[1-server]
			f.connectDevice(office, valveConn, "office")
			office.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("t"), QoS: 1}}})
			site := f.addSite(server, usersNamed(t, nil), event.Uplink{User: "admin"})
			c := f.newCommander(site, "admin")
			c.publish(1)
			f.runFor(time.Second)

			f.hub.drops = func(from, _ int, frame *peerwire.Frame) bool {
				return from == server && frame.Kind == peerwire.MQTT && string(frame.Account) == "OFFICE"
			}
			c.publish(1)
			f.runFor(500 * time.Millisecond)
			if fault == "the importer stays out of reach" {
				f.runFor(2 * time.Second)
				if queues := f.must(site, "MQTT.SESSION.LIST", ""); regexp.MustCompile(`"in_flight":[1-9]`).MatchString(queues) {
					t.Errorf("the importer holds up the link: %s", queues)
				}
			}

			heal := f.cutLink()
			f.hub.drops = nil
			f.hub.kill(server)
			if fault == "the server restarts" {
				f.hub.restart(server)
			} else {
				f.hub.rigs[server].node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(102 - server)})
				f.hub.down[server] = false
				f.hub.connect(server, 1-server)
			}
			f.runFor(5 * time.Second)
			heal(event.Uplink{User: "admin"})
			if got := regexp.MustCompile(`<\d+>`).FindAllString(office.read(valveConn), -1); !slices.Equal(got, c.sent) {
				t.Errorf("on server %d, when %s, the importer gets %v:\n%s", server, fault, got, &f.log)
			}
		}
	}
}

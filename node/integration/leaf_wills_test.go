package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

var offlineWill = &mqttwire.Will{Topic: []byte("state"), Payload: []byte("offline")}

// connectDevice connects an MQTT client with a will, which may be nil.
func (r *rig) connectDevice(conn ident.Conn, will *mqttwire.Will) {
	login := &mqttwire.Connect{Version: mqttwire.V311, ClientID: fmt.Appendf(nil, "d%d", conn), Will: will}
	r.out[conn] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	r.node.Step(event.Input{Kind: event.Packets, Conn: conn, Packets: []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}}})

	// The first client waits until the stream of sessions has been created, which takes several steps.
	for steps := 0; r.out[conn].Len() == 0 && steps < 100; steps++ {
		r.sleep(int64(time.Millisecond))
	}
	const accepted = "\x20\x02\x00\x00"
	if got := r.read(conn); got != accepted {
		r.t.Fatalf("device %d got %q instead of a CONNACK that accepts it", conn, got)
	}
}

// Neither link subscribes to the will. That must not matter, because streams and imports can pass a will on under any subject.
func TestStopForgetsWillsOnlyIfEveryLinkConfirms(t *testing.T) {
	const healthy, other, device, subscriber = 6, 7, 8, 9
	const tick, never = 100 * time.Millisecond, time.Hour

	for _, test := range []struct {
		name            string
		will            *mqttwire.Will
		answersAfter    time.Duration
		closes          bool
		takes           time.Duration
		atStop, atStart int // copies of the will
	}{
		{name: "healthy links", will: offlineWill, atStop: 1},
		{name: "a slow link", will: offlineWill, answersAfter: 4 * time.Second, takes: 4 * time.Second, atStop: 1},
		{name: "a dead link", will: offlineWill, answersAfter: never, takes: 5 * time.Second, atStop: 1, atStart: 1},
		{name: "a link that closes", will: offlineWill, answersAfter: never, closes: true, atStop: 1, atStart: 1},
		{name: "a dead link and no will", answersAfter: never},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t, func(c *engine.Config) { c.Linked = true }).withClient()
			r.openLeaf(healthy, `"name":"healthy"`)
			r.openLeaf(other, `"name":"other"`)
			r.connectDevice(device, test.will)
			r.send(1, "SUB state 99\r\n")
			answer := func(link ident.Conn) {
				for range strings.Count(r.read(link), "PING\r\n") {
					r.send(link, "PONG\r\n")
				}
			}

			stage := r.node.Engine().StopStages()[0]
			r.node.Step(event.Input{Kind: stage.Input})
			if test.closes {
				r.node.Step(event.Input{Kind: event.Closed, Conn: other, Reason: wire.ClientClosed})
			}
			var took time.Duration
			for ; !stage.Done(r.now) && took < 2*stage.Timeout; took += tick {
				r.node.Step(event.Input{Kind: stage.Input}) // lame duck mode repeats the stage
				answer(healthy)
				if took >= test.answersAfter {
					answer(other)
				}
				r.sleep(int64(tick))
			}
			if (took - test.takes).Abs() > 3*tick {
				t.Errorf("the stage takes %v, want about %v", took, test.takes)
			}
			r.node.Step(event.Input{Kind: event.Shutdown})
			r.settle()
			atStop := strings.Count(r.read(1), "offline")

			r.restart()
			r.openLeaf(subscriber, `"headers":true`)
			r.send(subscriber, "LS+ state\r\n")
			r.pass(15)
			atStart := strings.Count(r.read(subscriber), "offline")
			if atStop != test.atStop || atStart != test.atStart {
				t.Errorf("%d wills at the stop and %d after the restart, want %d and %d", atStop, atStart, test.atStop, test.atStart)
			}
		})
	}
}

// connectDevices connects devices whose wills are numbered messages on the topic t, and returns the wills.
func (f *linkedSites) connectDevices(r *rig, count int) (wills []string) {
	for i := range count {
		wills = append(wills, fmt.Sprintf("<%d>", i))
		r.connectDevice(ident.Conn(2000+i), &mqttwire.Will{Topic: []byte("t"), Payload: []byte(wills[i]), QoS: 1})
	}
	f.runFor(time.Second)
	return wills
}

// stopSite runs the first stage of a site's shutdown, with one trip over routes and links in each millisecond. Then the link ends.
func (f *linkedSites) stopSite(site *rig) (took time.Duration) {
	stage := site.node.Engine().StopStages()[0]
	site.node.Step(event.Input{Kind: stage.Input})
	for ; !stage.Done(site.now) && took < stage.Timeout; took += time.Millisecond {
		for _, r := range slices.Concat(f.hub.rigs, f.sites) {
			r.sleep(int64(time.Millisecond))
		}
		f.hub.deliver()
		f.carry()
	}
	site.node.Step(event.Input{Kind: event.Shutdown})
	site.settle()
	return took
}

func TestStopWaitsUntilTheQueueHasBroughtTheWillsAcross(t *testing.T) {
	users, uplink := usersNamed(t, nil), event.Uplink{User: "admin"}
	f := newLinkedSites(t, users, 0)
	site := f.addSite(0, users, uplink, func(c *engine.Config) { c.Limits.Connections = 1000 })
	got := f.connectValve(f.hub.rigs[0], "t")
	wills := f.connectDevices(site, 600) // more than one window

	if took := f.stopSite(site); took >= engine.PartTimeout {
		t.Errorf("the stage takes %v", took)
	}
	heal := f.cutLink()
	if !slices.Equal(got(), wills) {
		t.Errorf("%d of %d wills have crossed at the stop", len(got()), len(wills))
	}

	site.restart()
	heal(uplink)
	f.runFor(10 * time.Second)
	if !slices.Equal(got(), wills) {
		t.Errorf("%d of %d wills have crossed after the restart", len(got()), len(wills))
	}
}

// The hub answers the PING, but cannot commit the will. The queue keeps that will, so the session must not publish it again.
func TestWillThatStaysInTheQueueAtAStopCrossesOnce(t *testing.T) {
	users, uplink := usersNamed(t, nil), event.Uplink{User: "admin"}
	f := newLinkedSites(t, users, 0)
	site := f.addSite(0, users, uplink)
	got := f.connectValve(f.hub.rigs[0], "t")
	wills := f.connectDevices(site, 1)

	for _, r := range f.hub.rigs {
		r.delays = func(*event.Completion) bool { return true }
	}
	if took := f.stopSite(site); took != engine.WillsTimeout {
		t.Errorf("the stage takes %v", took)
	}
	heal := f.cutLink()
	for _, r := range f.hub.rigs {
		r.delays = nil
		r.node.StepAll(r.delayed)
	}

	site.restart()
	heal(uplink)
	f.runFor(10 * time.Second)
	if !slices.Equal(got(), wills) {
		t.Errorf("the hub's session has got %v", got())
	}
}

// The link is back before any subscriber. It must not be what ends the connections of the previous run.
func TestWillsOfThePreviousRunWaitForSubscribers(t *testing.T) {
	for _, test := range []struct {
		name      string
		restarts  int
		newClient bool
	}{
		{name: "no client", restarts: 1},
		{name: "a new client", restarts: 1, newClient: true},
		{name: "a second restart", restarts: 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			users, uplink := usersNamed(t, nil), event.Uplink{User: "admin"}
			f := newLinkedSites(t, users, 0)
			hub, site := f.hub.rigs[0], f.addSite(0, users, uplink)
			f.connectDevice(hub, valveConn, "admin")
			will := f.connectDevices(site, 1)[0]
			for range test.restarts {
				heal := f.cutLink()
				site.restart()
				heal(uplink) // takes three of the five seconds
			}

			local, remote := f.login(site, "admin", "t"), f.login(hub, "admin", "t")
			hub.sendPacket(valveConn, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("t"), QoS: 1}}})
			f.runFor(500 * time.Millisecond)
			expectOne := func(when string) {
				for who, out := range map[string]*strings.Builder{
					"the site's subscriber": site.out[local], "the hub's subscriber": hub.out[remote], "the hub's session": hub.out[valveConn],
				} {
					if count := strings.Count(out.String(), will); count != 1 {
						t.Errorf("%s has %d wills %s", who, count, when)
					}
				}
			}

			if test.newClient {
				site.connectDevice(commanderConn, nil)
				f.runFor(500 * time.Millisecond)
			} else {
				f.runFor(3 * time.Second)
			}
			expectOne("when they are due")
			f.runFor(10 * time.Second)
			expectOne("in the end")
		})
	}
}

// The link comes up at each stage of the creation of the site's session stream. The client that has caused it leaves right after its CONNACK.
func TestWillOfTheFirstClientCrossesALinkThatIsJustAsNew(t *testing.T) {
	for rounds := 1; rounds <= 10; rounds++ {
		users := usersNamed(t, nil)
		f := newLinkedSites(t, users, 0)
		got := f.connectValve(f.hub.rigs[0], "t")
		site := newRig(t, func(c *engine.Config) { c.Auth, c.Linked, c.JetStream.Domain, c.Seed = users, true, "site", 100 })

		will := &mqttwire.Will{Topic: []byte("t"), Payload: []byte("<0>"), QoS: 1}
		site.out[commanderConn] = &strings.Builder{}
		site.node.Step(event.Input{Kind: event.Opened, Conn: commanderConn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
		login := &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("d"), Will: will}
		site.sendPacket(commanderConn, mqttwire.Packet{Type: mqttwire.CONNECT, Connect: login})
		site.roundsMax = rounds
		site.settle()

		site.roundsMax = 1
		w := leafWire{hub: f.hub.rigs[0], site: site, conn: 500}
		f.sites, f.wires = append(f.sites, site), append(f.wires, w)
		f.open(w, event.Uplink{User: "admin"})
		site.roundsMax = 0
		for steps := 0; site.out[commanderConn].Len() == 0 && steps < 100; steps++ {
			site.sleep(int64(time.Millisecond))
		}
		site.node.Step(event.Input{Kind: event.Closed, Conn: commanderConn, Reason: wire.ClientClosed})

		f.runFor(2 * time.Second)
		if !slices.Equal(got(), []string{"<0>"}) {
			t.Errorf("after %d rounds, the hub's session has got %v", rounds, got())
		}
	}
}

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
	"weir/node/mqtt"
	"weir/spec/ident"
	"weir/transport/mqttwire"
	"weir/transport/wire"
)

// These tests cover the five seconds after a restart in which a leaf connection has begun a new epoch, and the former clients still own
// their sessions.

// connectSensor connects the device "sensor" as the user of that name. Its will is a message on the topic t.
func (f *linkedSites) connectSensor(r *rig, conn ident.Conn, will string) {
	f.t.Helper()
	r.out[conn] = &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: conn, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
	r.sendPacket(conn, mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{
		Version: mqttwire.V311, ClientID: []byte("sensor"), Username: []byte("sensor"), Password: []byte("p"),
		Will: &mqttwire.Will{Topic: []byte("t"), Payload: []byte(will), QoS: 1},
	}})
	for ticks := 0; r.out[conn].Len() == 0; ticks++ {
		if ticks == 100 {
			f.t.Fatal("the sensor gets no CONNACK")
		}
		f.runFor(time.Duration(engine.TickNanosDefault))
	}
}

// sensorUsers returns admin, and the user "sensor", who may not publish to some subjects.
func sensorUsers(t *testing.T, denied ...string) *auth.Authenticator {
	return usersNamed(t, map[string]auth.PermissionsConfig{"sensor": {Publish: auth.Rules{Deny: append(denied, "other")}}})
}

func TestWillOfThePreviousRunObeysAReload(t *testing.T) {
	for _, test := range []struct {
		name              string
		denied, newClient bool
		want              []string
	}{
		{name: "still allowed", want: []string{"<0>"}},
		{name: "denied", denied: true},
		{name: "denied, and a new client", denied: true, newClient: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			users, uplink := sensorUsers(t), event.Uplink{User: "admin"}
			f := newLinkedSites(t, users, 0)
			site := f.addSite(0, users, uplink)
			got := f.connectValve(f.hub.rigs[0], "t")
			f.connectSensor(site, 2000, "<0>")
			heal := f.cutLink()
			site.restart()
			heal(uplink) // takes three of the five seconds

			if test.denied {
				users = sensorUsers(t, "t")
			}
			(&reading{rig: site}).reload(users)
			if test.newClient {
				site.connectDevice(commanderConn, nil)
			}
			f.runFor(10 * time.Second)
			if !slices.Equal(got(), test.want) {
				t.Errorf("the hub's session has got %v, want %v", got(), test.want)
			}
		})
	}
}

// Each run ends before the wills of the run before are due. The small checkpoints make the restarts load the former clients from disk.
func TestWillOfEachQuickRunPrecedesTheReturnOfItsDevice(t *testing.T) {
	users, uplink := sensorUsers(t), event.Uplink{User: "admin"}
	f := newLinkedSites(t, users, 0)
	site := f.addSite(0, users, uplink, func(c *engine.Config) { c.JetStream.CheckpointBytes = 1 })
	got := f.connectValve(f.hub.rigs[0], "t")
	f.connectSensor(site, 2000, "<0>")

	var want []string
	for run := range 3 {
		for range run + 1 {
			heal := f.cutLink()
			site.restart()
			heal(uplink)
		}
		will, online, next := fmt.Sprintf("<%d>", 2*run), fmt.Sprintf("<%d>", 2*run+1), fmt.Sprintf("<%d>", 2*run+2)
		conn := ident.Conn(2001 + run)
		f.connectSensor(site, conn, next)
		site.sendPacket(conn, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("t"), Payload: []byte(online)})
		f.runFor(500 * time.Millisecond)
		want = append(want, will, online)
	}
	f.runFor(10 * time.Second)
	if !slices.Equal(got(), want) {
		t.Errorf("the hub's session has got %v, want %v", got(), want)
	}
}

// restartingMember is a hub of three servers. One of them does not lead the sessions, and has the sensor and the link of a site.
type restartingMember struct {
	*linkedSites
	member int
	leader *rig
	// got lists the messages of a session at the leader.
	got func() []string
}

func newRestartingMember(t *testing.T) *restartingMember {
	users := sensorUsers(t)
	m := &restartingMember{linkedSites: &linkedSites{t: t}}
	m.hub = newClusterOf(t, 3, func(c *engine.Config) { c.Auth, c.Linked, c.JetStream.Domain = users, true, "hub" })
	m.connectDevice(m.hub.rigs[0], commanderConn, "admin") // creates the stream of sessions

	name := m.hub.leaderOf(mqtt.StreamName)
	leader := slices.IndexFunc(m.hub.rigs, func(r *rig) bool { return r.config.ServerName == name })
	m.leader, m.member = m.hub.rigs[leader], (leader+1)%3
	m.got = m.connectValve(m.leader, "t")
	m.addSite(m.member, users, event.Uplink{User: "admin"})
	m.runFor(2 * time.Second)
	m.connectSensor(m.hub.rigs[m.member], 2000, "<0>")
	return m
}

// crash restarts the member, which has its link back at once. It takes two seconds.
func (m *restartingMember) crash() {
	w := &m.wires[0]
	m.hub.kill(m.member)
	w.site.node.Step(event.Input{Kind: event.Closed, Conn: w.conn, Reason: wire.ClientClosed})
	m.hub.restart(m.member)
	w.conn++
	m.open(*w, event.Uplink{User: "admin"})
	m.runFor(2 * time.Second)
}

func TestWillOfARestartedMemberPrecedesTheReturnOfItsDeviceElsewhere(t *testing.T) {
	m := newRestartingMember(t)
	m.crash()
	if len(m.got()) > 0 {
		t.Fatal("the link has published the will")
	}

	m.connectSensor(m.leader, 2001, "<2>")
	m.leader.sendPacket(2001, mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("t"), Payload: []byte("<1>")})
	m.runFor(10 * time.Second)
	if want := []string{"<0>", "<1>"}; !slices.Equal(m.got(), want) {
		t.Errorf("the session has got %v, want %v", m.got(), want)
	}
}

func TestFurtherRestartsOfAMemberDoNotPostponeItsWills(t *testing.T) {
	m := newRestartingMember(t)
	for range 4 {
		m.crash()
	}
	want := []string{"<0>"}
	if !slices.Equal(m.got(), want) {
		t.Errorf("eight seconds after the first crash, the session has got %v", m.got())
	}
	m.runFor(10 * time.Second)
	if !slices.Equal(m.got(), want) {
		t.Errorf("in the end, the session has got %v", m.got())
	}
}

func TestQueueDoesNotSlowAnOrdinaryStop(t *testing.T) {
	for name, will := range map[string]*mqttwire.Will{ // order-free: independent cases
		"QoS 0":         {Topic: []byte("t"), Payload: []byte("<0>")},
		"QoS 1":         {Topic: []byte("t"), Payload: []byte("<0>"), QoS: 1},
		"retained":      {Topic: []byte("t"), Payload: []byte("<0>"), Retain: true},
		"no subscriber": {Topic: []byte("u"), Payload: []byte("<0>"), QoS: 1},
	} {
		t.Run(name, func(t *testing.T) {
			users := usersNamed(t, nil)
			f := newLinkedSites(t, users, 0)
			site := f.addSite(0, users, event.Uplink{User: "admin"})
			f.connectValve(f.hub.rigs[0], "t")
			site.connectDevice(2000, will)
			f.runFor(time.Second)
			if took := f.stopSite(site); took > 100*time.Millisecond {
				t.Errorf("the stage takes %v", took)
			}
		})
	}
}

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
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

func TestOnlyClientsWithWillsProlongTheStop(t *testing.T) {
	r := newRig(t, nil).withClient()
	r.connectDevice(7, offlineWill)
	r.connectDevice(8, offlineWill)
	r.connectDevice(9, nil)

	want := engine.PartTimeout + time.Millisecond
	if got := r.node.Engine().StopStages()[0].Timeout; got != want {
		t.Errorf("two wills get %v, want %v", got, want)
	}
}

// A will that is still unconfirmed when the server exits is published again after the restart, to every subscriber.
func TestStopAwaitsOnlyLeafNodesThatWantTheWills(t *testing.T) {
	const leaf, device = 7, 8
	streamImport := []exports.Account{
		{Name: "A", Exports: []exports.Export{{Kind: exports.Stream, Subject: "state"}}},
		{Name: "B", Imports: []exports.Import{{Kind: exports.Stream, Account: "A", Subject: "state", To: "a.state"}}},
	}
	serviceImport := []exports.Account{
		{Name: "A", Imports: []exports.Import{{Kind: exports.Service, Account: "B", Subject: "report", To: "state"}}},
		{Name: "B", Exports: []exports.Export{{Kind: exports.Service, Subject: "report"}}},
	}
	const stores = `{"name":"S","subjects":["state"]}`
	const republishes = `{"name":"S","subjects":["state"],"republish":{"src":"state","dest":"alerts"}}`

	for _, test := range []struct {
		name, interest, stream     string
		shared                     []exports.Account // with these, the device is in account A and the leaf node in B
		answers, closes, confirmed bool
	}{
		{name: "a dead leaf node with other interests", interest: "commands", confirmed: true},
		{name: "a dead leaf node", interest: "state"},
		{name: "a healthy leaf node", interest: "state", answers: true, confirmed: true},
		{name: "a link that breaks before the will", interest: "state", closes: true},
		{name: "a leaf node with other interests that stops too", interest: "commands", closes: true, confirmed: true},
		{name: "a leaf node with MQTT sessions that stops too", interest: "$MQTT.msgs.>", closes: true},
		{name: "an importer of the will", interest: "a.state", shared: streamImport, closes: true},
		{name: "an importer with other interests", interest: "commands", shared: streamImport, closes: true, confirmed: true},
		{name: "a service that gets the will", interest: "report", shared: serviceImport, closes: true},
		{name: "a stream that republishes the will", interest: "alerts", stream: republishes, closes: true},
		{name: "a stream that only stores the will", interest: "commands", stream: stores, closes: true, confirmed: true},
	} {
		r := newRig(t, func(c *engine.Config) {
			c.Linked = true
			if test.shared != nil {
				shareBetweenTwoAccounts(t, c, test.shared)
			}
		}).withClient()
		if test.stream != "" {
			r.pub(1, "$JS.API.STREAM.CREATE.S", "in", test.stream)
			if got := r.read(1); !strings.Contains(got, `"did_create":true`) {
				t.Fatalf("%s: %s", test.name, got)
			}
		}
		r.openLeaf(leaf, `"headers":true,"user":"b"`)
		r.send(leaf, "LS+ "+test.interest+"\r\n")

		r.connectDevice(device, offlineWill)
		r.pub(1, "commands", "", "long before the stop")

		stage := r.node.Engine().StopStages()[0]
		r.node.Step(event.Input{Kind: stage.Input})
		if test.closes {
			r.node.Step(event.Input{Kind: event.Closed, Conn: leaf, Reason: wire.ClientClosed})
		}
		r.pass(1)
		if test.answers {
			r.send(leaf, strings.Repeat("PONG\r\n", strings.Count(r.read(leaf), "PING\r\n")))
			r.pass(1)
		}
		if got := stage.Done(r.now); got != test.confirmed {
			t.Errorf("%s: the will is confirmed: %t", test.name, got)
		}
	}
}

// shareBetweenTwoAccounts puts the user b into account B, and clients without a user into account A.
func shareBetweenTwoAccounts(t *testing.T, c *engine.Config, shared []exports.Account) {
	users, err := auth.New(auth.Config{NoAuthUser: "a", Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}})
	if err != nil {
		t.Fatal(err)
	}
	c.Auth = users
	c.Accounts = []engine.Account{{Name: "A", JetStream: new(jsapi.Unlimited())}, {Name: "B"}}
	c.Shared = shared
}

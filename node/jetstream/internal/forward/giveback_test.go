package forward

import (
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/transport/peerwire"
)

const firstDelivery = "$JS.ACK.S.C.1.1.1.1.0"

func TestDeliveryForAnUnknownAccountIsGivenBack(t *testing.T) {
	x := start()
	d := bridge.Delivery{GiveBackToken: 7, Reader: x.fw.Server}
	f := &peerwire.Frame{Group: x.Stream.ID, Account: []byte("A"), Subject: []byte("in"), Reply: []byte(firstDelivery)}
	f.Queue = d.Append(nil, d.Reader)
	if !x.fw.Admits(x.peer.ID, f) {
		t.Error("a delivery that has a reader is not admitted")
	}

	f.Account = []byte("removed")
	if x.fw.Admits(x.peer.ID, f) {
		t.Error("a delivery for an unknown account is admitted")
	}
	if back := x.sent(t, peerwire.GiveBack); back.Token != d.GiveBackToken || string(back.Reply) != firstDelivery {
		t.Errorf("%s is given back with the token %d", back.Reply, back.Token)
	}
}

func TestDeliveryIsWithheldFromAFetchThatEndedWhileTheServerStoodStill(t *testing.T) {
	const oneSecond = `{"batch":2,"expires":1000000000}`
	for _, c := range []struct {
		name, request            string
		earlierProcess, withheld bool
	}{
		{name: "it has expired", request: oneSecond, withheld: true},
		{name: "it does not wait", request: `{"batch":2,"no_wait":true}`, withheld: true},
		{name: "it expires later", request: `{"batch":2,"expires":60000000000}`},
		{name: "it never expires", request: `{"batch":2}`},
		{name: "an earlier process has used the same number", request: oneSecond, earlierProcess: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := start()
			var at address
			at.parse(x.fw.Relay.KeepLocal(x.Stream.ID, &Message{
				Request: true, Account: "A", From: 1, Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.C"), Reply: []byte("in"),
				Payload: []byte(c.request),
			}))
			if c.earlierProcess {
				at.boot--
			}
			x.Advance(int64(10 * time.Second))

			delivery := bridge.Message{Reply: []byte(firstDelivery), Payload: []byte("message"), Delivery: bridge.Delivery{Traits: bridge.InOrder}}
			receivers := x.fw.respond(x.Clients, at.append(nil), &delivery)
			if withheld := receivers == 0; withheld != c.withheld {
				t.Errorf("the leader counts %d receivers", receivers)
			}
			if c.withheld {
				x.Clients.Expect(t, jsapi.StatusRequestTimeout) // for a client that is still there
			} else {
				x.Clients.Expect(t, "in message")
			}
		})
	}
}

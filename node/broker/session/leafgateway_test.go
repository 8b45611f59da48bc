package session

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/internal/limits"
	"weir/transport/wire"
)

const testRoute = "_GR_.cccccc.ssssss."

// behindGateway returns a client that subscribes to "svc", and a link that can route responses through a supercluster.
func behindGateway() (b *broker, service, link *client) {
	b = newBroker()
	service = b.open(1, testConfig())
	b.send(service, []byte("CONNECT {\"verbose\":false}\r\nSUB svc 1\r\n"))
	return b, service, dialLeaf(b, testConfig(), 2, "CONNECT {}\r\nLS+ _GR_.>\r\n")
}

func TestResponsesGetTheirGatewayRouteBack(t *testing.T) {
	for _, c := range []struct {
		name, interest string
		after          int64
		want           string
	}{
		{"before the interest", "", 0, "LMSG " + testRoute + "inbox 1\r\nx\r\n"},
		{"once with the interest", "LS+ inbox\r\n", 0, "LMSG " + testRoute + "inbox 1\r\nx\r\n"},
		{"just in time", "", int64(gatewayRouteLife) - 1, "LMSG " + testRoute + "inbox 1\r\nx\r\n"},
		{"late", "LS+ inbox\r\n", int64(gatewayRouteLife + gatewayRouteSlack), "LMSG inbox 1\r\nx\r\n"},
		{"late, without interest", "", int64(gatewayRouteLife + gatewayRouteSlack), ""},
	} {
		b, service, link := behindGateway()
		service.received = nil
		b.send(link, []byte("LMSG svc "+testRoute+"inbox 0\r\n\r\n"+c.interest))
		if got := string(service.received); got != "MSG svc 1 inbox 0\r\n\r\n" {
			t.Errorf("%s: the service gets %q", c.name, got)
		}
		b.advance(c.after)
		link.received = nil
		b.send(service, []byte("PUB inbox 1\r\nx\r\n"))
		if got := string(link.received); got != c.want {
			t.Errorf("%s: the link carries %q, want %q", c.name, got, c.want)
		}
	}
}

func TestGatewayRepliesAreBoundedAndEndWithTheirLink(t *testing.T) {
	b, service, link := behindGateway()
	var requests []byte
	for i := range GatewayRepliesMax + 1 {
		requests = fmt.Appendf(requests, "LMSG nobody %sinbox.%d 0\r\n\r\n", testRoute, i)
	}
	b.send(link, requests)
	link.received = nil
	b.send(service, []byte("PUB inbox.0 0\r\n\r\nPUB inbox.1 0\r\n\r\n"))
	if got := string(link.received); strings.Count(got, "LMSG") != 1 || !strings.Contains(got, testRoute+"inbox.1 ") {
		t.Errorf("the link carries %q", got)
	}
	if n := b.step.Limits.Total(limits.GatewayReplies); n != 1 {
		t.Errorf("the limit was reported %d times", n)
	}
	link.session.Close(wire.ClientClosed, "")
	if n := b.Table(auth.GlobalAccount).Len(); n != 1 {
		t.Errorf("%d subscriptions remain, want the service's", n)
	}
}

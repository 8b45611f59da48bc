package integration

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

// TestClientsDoNotInflateTheListOfConnections fills names and subscriptions with long texts. Any client can ask for the list, and it is
// encoded while all others wait.
func TestClientsDoNotInflateTheListOfConnections(t *testing.T) {
	gate.Only(t, "builds a large state")

	const length = 3000
	const clients = 2 * monitor.TextBytesMax / length
	r, text := newRig(t, func(c *engine.Config) { c.Limits.Connections = clients }), strings.Repeat("~", length)
	for id := ident.Conn(1); id <= clients; id++ {
		r.open(id, fmt.Sprintf(`"name":%q`, text))
		r.send(id, "SUB a "+text+"\r\n")
	}
	body := string(monitor.Handle("/connz", url.Values{"subs": {"detail"}}, source{r}).Body)
	if n := strings.Count(body, "~"); n > 2*monitor.TextBytesMax || n < monitor.TextBytesMax {
		t.Errorf("the answer has %d bytes of clients", n)
	}
	if !strings.Contains(body, fmt.Sprintf(`"num_connections": %d,`, clients)) {
		t.Errorf("connections are missing: %.200s", body)
	}
}

// TestEscapesDoNotInflateListsOfSubscriptions subscribes with characters that take six bytes each in JSON.
func TestEscapesDoNotInflateListsOfSubscriptions(t *testing.T) {
	const leaf = 7
	r, text := newRig(t, nil), strings.Repeat("<", 3000)
	r.open(1, `"name":"long"`)
	r.parsers[leaf], r.out[leaf] = wire.NewLeafParser(wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}), &strings.Builder{}
	r.node.Step(event.Input{Kind: event.Opened, Conn: leaf, Text: "127.0.0.1:5000", ConnType: auth.LeafNode})
	r.send(leaf, "CONNECT {}\r\n")
	for i := range 200 {
		r.send(1, fmt.Sprintf("SUB a %s%d\r\n", text, i))
		r.send(leaf, fmt.Sprintf("LS+ %s%d\r\n", text, i))
	}
	for _, request := range []string{"/connz?subs=detail", "/subsz?subs=1", "/subsz?subs=1&test=a", "/leafz?subs=1"} {
		u, err := url.Parse(request)
		if err != nil {
			t.Fatal(err)
		}
		body := string(monitor.Handle(u.Path, u.Query(), source{r}).Body)
		if n := strings.Count(body, `\u003c`) * len(`\u003c`); n > monitor.TextBytesMax || n < monitor.TextBytesMax/4 { // the id of a leaf's subscription counts too
			t.Errorf("%s has %d bytes of clients", request, n)
		}
		// The next page begins at offset + limit.
		if shown := strings.Count(body, `"sid"`); u.Path == "/subsz" && !strings.Contains(body, fmt.Sprintf(`"limit": %d,`, shown)) {
			t.Errorf("%s shows %d subscriptions: %.400s", request, shown, body)
		}
	}
}

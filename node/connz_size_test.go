package node_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/monitor"
	"weir/spec/ident"
)

// TestClientsDoNotInflateTheListOfConnections fills names and subscriptions with long texts. Any client can ask for the list, and it is
// encoded while all others wait.
func TestClientsDoNotInflateTheListOfConnections(t *testing.T) {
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

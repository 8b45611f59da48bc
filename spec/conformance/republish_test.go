package conformance

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"
)

// TestRepublishAgreesWithOracle compares what a stream publishes again, and what it says of it.
func TestRepublishAgreesWithOracle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &streamRun{t: t, name: uniqueName("S"), now: 1, config: drawStreamConfig(t)}
		headersOnly := oneOf(t, "headers_only", false, true)
		r.config["name"], r.config["subjects"] = r.name, []string{r.name + ".>"}
		r.config["republish"] = map[string]any{"src": r.name + "." + oneOf(t, "src", ">", "*.>"), "dest": "again." + r.name + ".>", "headers_only": headersOnly}
		if r.config["republish"].(map[string]any)["src"] == r.name+".*.>" {
			r.config["republish"].(map[string]any)["dest"] = "again." + r.name + ".$1.>"
		}
		r.start()
		defer r.close()
		again, err := conn.SubscribeSync("again." + r.name + ".>")
		if err != nil {
			t.Fatalf("subscribe: %v", err)
		}
		defer again.Unsubscribe() //nolint:errcheck // the connection ends with the process
		for range rapid.IntRange(1, 20).Draw(t, "publishes") {
			r.publish()
			for _, want := range r.oracle.Republished {
				m, err := again.NextMsg(requestTimeout)
				if err != nil {
					t.Fatalf("wait for %+v: %v", want, err)
				}
				size := -1
				if stored := r.oracle.Get(want.Seq); stored != nil {
					size = len(stored.Payload)
				}
				r.compare("published again", describeAgain(m, headersOnly, size < 0), fmt.Sprintln(want.To, r.name, want.Seq, want.Before, size))
			}
			r.oracle.Republished = nil
		}
		if n, _, err := again.Pending(); n != 0 || err != nil {
			t.Fatalf("%d messages more are published again, %v", n, err)
		}
	})
}

// describeAgain prints a message that was published again, with -1 as its size if that is not known because the message is gone.
func describeAgain(m *nats.Msg, headersOnly, gone bool) string {
	h := m.Header
	size := fmt.Sprint(len(m.Data))
	if headersOnly && len(m.Data) == 0 {
		size = h.Get("Nats-Msg-Size")
	}
	if gone {
		size = "-1"
	}
	return fmt.Sprintln(m.Subject, h.Get("Nats-Stream"), h.Get("Nats-Sequence"), h.Get("Nats-Last-Sequence"), size)
}

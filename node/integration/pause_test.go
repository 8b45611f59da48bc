package integration

import (
	"strings"
	"testing"
)

// TestPauseUntilLongAgoIsNone pauses a consumer until a time that nanoseconds since 1970 can not express.
func TestPauseUntilLongAgoIsNone(t *testing.T) {
	_, ask := newMirrored(t)
	ask("$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	ask("$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"name":"C","durable_name":"C","ack_policy":"explicit"}}`)
	for until, want := range map[string]string{"1000-01-01T00:00:00Z": `"paused":false`, "3000-01-01T00:00:00Z": `"paused":true`} {
		if got := ask("$JS.API.CONSUMER.PAUSE.S.C", `{"pause_until":"`+until+`"}`); !strings.Contains(got, want) {
			t.Errorf("a pause until %s is answered %s", until, got)
		}
	}
}

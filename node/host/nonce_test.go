package host

import (
	"encoding/json"
	"testing"
)

// TestTokensDoNotFollowFromTheSeed compares the first advisory of two hosts with the same configuration.
func TestTokensDoNotFollowFromTheSeed(t *testing.T) {
	var advisories [2]struct{ ID string }
	for i := range advisories {
		h := newHost(t, t.TempDir())
		t.Cleanup(func() { _ = h.Shutdown() })
		c := talk(t, h, "SUB $JS.EVENT.ADVISORY.STREAM.CREATED.S 1\r\n")
		c.say("PUB $JS.API.STREAM.CREATE.S reply 12\r\n{\"name\":\"S\"}\r\n")
		if _, _, body := c.next(); json.Unmarshal([]byte(body), &advisories[i]) != nil {
			t.Fatalf("malformed advisory %q", body)
		}
	}
	if advisories[0] == advisories[1] {
		t.Errorf("both hosts generate the ID %q", advisories[0].ID)
	}
}

package session

import (
	"strings"
	"testing"

	"weir/node/auth"
)

// TestPermissionsAreAboutTheNewSubject publishes to mapped subjects: the permission is checked on the mapping's result.
func TestPermissionsAreAboutTheNewSubject(t *testing.T) {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"new", "open"}}})
	if err != nil {
		t.Fatal(err)
	}
	b, config := newBroker(), testConfig()
	b.renames = map[string]string{"old": "new", "open": "secret", "lost": ""}
	if config.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "u", Permissions: permissions}}}); err != nil {
		t.Fatal(err)
	}
	c := b.open(1, config)
	b.send(c, []byte("CONNECT {\"verbose\":false,\"user\":\"u\"}\r\nSUB > 1\r\n"))
	for to, want := range map[string]string{
		"old": "MSG new 1 0\r\n\r\n", "open": "-ERR 'Permissions Violation for Publish to \"secret\"'\r\n", "lost": "",
		"secret": "-ERR 'Permissions Violation for Publish to \"secret\"'\r\n",
	} {
		c.received = nil
		b.send(c, []byte("PUB "+to+" 0\r\n\r\n"))
		if got := string(c.received); !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("what is published to %s is answered with %q, want %q", to, got, want)
		}
	}
}

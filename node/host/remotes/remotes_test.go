package remotes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nkeys"

	"weir/node/config"
	"weir/node/event"
)

func TestDiscoveredServersComeAndGo(t *testing.T) {
	r := &Remote{Config: config.LeafRemote{NoRandomize: true, URLs: []config.LeafURL{{Address: "a:1", User: "u", Password: "p"}}}}
	d := newDialer(r, nil)
	for _, c := range []struct{ announced, want []string }{
		{[]string{"a:1", "10.0.0.2:1", "no port", "line\nbreak:1"}, []string{"10.0.0.2:1", "a:1"}},
		{nil, []string{"10.0.0.2:1", "a:1"}},
		{[]string{"10.0.0.3:1"}, []string{"10.0.0.3:1", "a:1"}},
	} {
		d.feedback(&event.LeafOrder{URLs: c.announced})
		for _, want := range c.want {
			target, known := d.next()
			if target.Address != want || known != len(c.want) {
				t.Fatalf("after %q: %q of %d, want %q", c.announced, target.Address, known, want)
			}
			if u, err := r.uplink(target); err != nil || u.Password != "p" || r.serverName(target) != "a" {
				t.Errorf("%s does not inherit credentials and TLS name: %v", want, err)
			}
		}
	}
}

func TestASeedIsNeverSentAsAJWT(t *testing.T) {
	pair, _ := nkeys.CreateUser()
	seed, _ := pair.Seed()
	file := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(file, seed, 0o600); err != nil {
		t.Fatal(err)
	}
	if jwt, _, err := ReadCredentials(file); err == nil || jwt != "" {
		t.Error("a file with only a seed passes as credentials")
	}
}

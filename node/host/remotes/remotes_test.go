package remotes

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nkeys"

	"weir/node/config"
	"weir/node/event"
	"weir/spec/soak"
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
			if u, err := r.Uplink(target); err != nil || u.Password != "p" {
				t.Errorf("%s does not inherit credentials: %v", want, err)
			}
		}
	}
}

func TestASeedIsNeverSentAsAJWT(t *testing.T) {
	pair, _ := nkeys.CreateUser(nkeys.AlgEd25519)
	seed, _ := pair.Seed()
	file := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(file, seed, 0o600); err != nil {
		t.Fatal(err)
	}
	if jwt, _, err := ReadCredentials(file); err == nil || jwt != "" {
		t.Error("a file with only a seed passes as credentials")
	}
}

// TestAllAddressesOfANameAreTried gives a name two servers that accept connections. Whichever is dialed first does not greet.
func TestAllAddressesOfANameAreTried(t *testing.T) {
	soak.Only(t, soak.Ports)
	ips, port := []net.IP{net.IPv4(127, 0, 0, 1), net.IPv4(127, 0, 0, 2)}, "0"
	greetings := make(chan string, 2)
	greetings <- ""
	greetings <- `INFO {"client_id":1,"info_on_connect":true}` + "\r\n"
	for _, ip := range ips {
		listener, err := net.Listen("tcp", net.JoinHostPort(ip.String(), port))
		if err != nil {
			t.Skip("no second loopback address:", err)
		}
		defer listener.Close()
		_, port, _ = net.SplitHostPort(listener.Addr().String())
		go func() {
			if conn, err := listener.Accept(); err == nil {
				_, _ = io.WriteString(conn, <-greetings)
				conn.Close()
			}
		}()
	}

	resolve := lookupIP
	defer func() { lookupIP = resolve }()
	lookupIP = func(context.Context, string, string) ([]net.IP, error) { return ips, nil }

	link, err := new(Remote).dial(t.Context(), config.LeafURL{Address: "localhost:" + port})
	if err != nil {
		t.Fatal(err)
	}
	link.TCP.Close()
}

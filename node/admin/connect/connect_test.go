package connect

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/spf13/pflag"
)

func TestFlagsOverrideTheirContext(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	dir := filepath.Join(home, ".config", "nats", "context")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	saved := `{"description": "", "url": "a", "user": "app", "password": "old", "ca": "~/ca.pem", "jetstream_domain": "hub"}`
	if err := os.WriteFile(filepath.Join(dir, "prod.json"), []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}

	ca := filepath.Join(home, "ca.pem")
	for line, want := range map[string]Settings{
		"":                                {},
		"--context prod":                  {Server: "a", Login: Login{User: "app", Password: "old"}, CA: ca, Domain: "hub"},
		"--context prod --password new":   {Server: "a", Login: Login{User: "app", Password: "new"}, CA: ca, Domain: "hub"},
		"--context prod -s b --nkey seed": {Server: "b", Login: Login{NKey: "seed"}, CA: ca, Domain: "hub"},
	} {
		var s Settings
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		s.AddFlags(flags, "the account")
		if err := flags.Parse(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		want.hasContext = line != ""
		if got, err := s.Resolve(); err != nil || got != want {
			t.Errorf("%q: %+v, %v; want %+v", line, got, err, want)
		}
	}

	if _, err := (Settings{Context: "other"}).Resolve(); err == nil || !strings.Contains(err.Error(), "nats context ls") {
		t.Errorf("an unknown context: %v", err)
	}
}

func TestAMalformedURLDoesNotShowItsPassword(t *testing.T) {
	_, err := Settings{Server: "nats://app:secret%zz@127.0.0.1:4222"}.Connect("test")
	if err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "percent-encoded") {
		t.Fatal(err)
	}
}

func TestFlagsOverrideTheServerOfTheEnvironment(t *testing.T) {
	t.Setenv("NATS_URL", "environment")
	for want, s := range map[string]Settings{"environment": {}, "flag": {Server: "flag"}, "": {Context: "named"}} {
		if got := s.OrEnvironment().Server; got != want {
			t.Errorf("the server is %q, want %q", got, want)
		}
	}
}

// refusingDialer fails every connection without opening a socket, and notes the address.
type refusingDialer struct{ address string }

func (d *refusingDialer) Dial(_, address string) (net.Conn, error) {
	d.address = address
	return nil, errors.New("refused")
}

func TestFailureNamesTheFlagForAnIgnoredContext(t *testing.T) {
	saved := filepath.Join(t.TempDir(), "other.json")
	if err := os.WriteFile(saved, []byte(`{"url": "nats://127.0.0.1:2"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("NATS_CONTEXT", saved)

	s, dialer := Settings{Server: "nats://127.0.0.1:1"}, &refusingDialer{}
	_, err := s.Connect("test", nats.SetCustomDialer(dialer))
	if !strings.Contains(err.Error(), "--context "+saved) {
		t.Error(err)
	}
	if dialer.address != "127.0.0.1:1" {
		t.Errorf("the environment has chosen %s", dialer.address)
	}

	if _, err := (Settings{Context: saved}).Connect("test", nats.SetCustomDialer(dialer)); strings.Contains(err.Error(), "NATS_CONTEXT") {
		t.Errorf("with a context: %v", err)
	}
}

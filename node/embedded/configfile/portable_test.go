package configfile

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func readPortable(t *testing.T, text string) (*Portable, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "weir.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadPortable(file)
}

func TestPortableTextHasTheSameRulesAndNothingOfTheMachine(t *testing.T) {
	t.Setenv("SHOP_PASSWORD", `"it's \"a\\b\""`)
	p, err := readPortable(t, `
		listen: "production.example:4222"
		tls { cert_file: "/production/server.pem", key_file: "/production/server.key" }
		log_file: "/production/log"
		JetStream { store_dir: "/production/data", key: "production-key", max_file_store: 50G, limits { max_ack_pending: 7 } }
		cluster { name: production, port: 6222, routes: ["nats://production.example:6222"] }
		mqtt { listen: "production.example:1883", max_ack_pending: 9 }
		max_payload: 2KB
		authorization { timeout: 1.5 }
		accounts {
			READER = { subscribe: "orders.>" }
			SHOP {
				WRITER = { publish: { allow: ["$JS.API.>"], deny: "a" } }
				jetstream: enabled
				default_permissions = { publish: "b" }
				mappings { "old.*": [{ destination: "new.{{wildcard(1)}}", weight: 40% }] }
				users: [
					{ user: a, password: $SHOP_PASSWORD, permissions: $WRITER }
					{ user: b, password: '$SHOP_PASSWORD', permissions: $default_permissions }
					{ user: c, password: c, permissions: $READER }
					{ user: d, password: d }
				]
			}
		}`)
	if err != nil {
		t.Fatal(err)
	}
	if p.TLS != nil || p.Cluster.Port != 0 || p.JetStream.StoreDir != "" || p.MaxPayloadBytes != 2048 || p.MQTT.MaxAckPending != 9 ||
		p.JetStream.Limits.MaxAckPending != 7 || p.Accounts[0].Users[3].Permissions == nil {
		t.Errorf("got %+v", p.Config)
	}

	jetStream, topLevel := p.Text()
	text := "jetstream {\n" + jetStream + "}\n" + topLevel
	if strings.Contains(text, "production") {
		t.Errorf("the text names the machine:\n%s", text)
	}
	again, err := readPortable(t, text)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	rules := func(p *Portable) []any { return []any{p.Accounts, p.Authorization, p.JetStream, p.MaxPayloadBytes} }
	if !reflect.DeepEqual(rules(again), rules(p)) {
		t.Errorf("the text means something else:\n%s", text)
	}
}

func TestPortableRefusesWhatItCannotApply(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{text: `authorisation { token: x }`, want: "authorisation"},
		{text: `no_auth_user: nobody`, want: "no_auth_user"},
		{text: `authorization { token: $UNSET_TOKEN }`, want: "UNSET_TOKEN"},
		{text: "operator: op.jwt\nresolver { type: full, dir: /production }", want: "resolver_preload"},
		{text: "operator: op.jwt\nresolver: URL(http://production.invalid/accounts)", want: "resolver_preload"},
		{text: "operator: op.jwt", want: "resolver_preload"},
	} {
		if _, err := readPortable(t, c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error about %s", c.text, err, c.want)
		}
	}
}

//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/node/embedded"
	"weir/spec/gate"
)

// startConfigured starts a server in this process, and returns its URL.
func startConfigured(t *testing.T, config string) string {
	s := must(embedded.Start(t.Context(), embedded.Options{StoreDir: t.TempDir(), Config: "listen: \"127.0.0.1:-1\"\n" + config}))(t)
	t.Cleanup(func() { _ = s.Shutdown() })
	return s.ClientURL()
}

func expectCommand(t *testing.T, line string, wantCode int, want string) {
	t.Helper()
	if out, code := command(t, strings.Fields(line)...); code != wantCode || !strings.Contains(out, want) {
		t.Errorf("weir %s: exit code %d, want %d and %q\n%s", line, code, wantCode, want, out)
	}
}

func TestCommandsTakeTheLoginOfTheEnvironment(t *testing.T) {
	gate.Only(t, "starts several processes")
	const accounts = `no_auth_user: guest, accounts {
		APP { jetstream: enabled, users: [{user: app, password: secret}] }
		PUBLIC { jetstream: enabled, users: [{user: guest, password: unused}] }
	}`
	source, target, dir := startConfigured(t, accounts), startConfigured(t, accounts), t.TempDir()
	nc := must(nats.Connect(source, nats.UserInfo("app", "secret"), nats.Timeout(patience)))(t)
	defer nc.Close()
	must(nc.Request("$JS.API.STREAM.CREATE.ORDERS", []byte(`{"name":"ORDERS"}`), patience))(t)

	t.Setenv("NATS_USER", "app")
	t.Setenv("NATS_PASSWORD", "secret")
	t.Setenv("NATS_URL", source)
	expectCommand(t, "backup --to "+dir+"/a", 0, " 1 stream")
	expectCommand(t, "backup --to "+dir+"/b --server "+target, 0, "NATS_URL names another server")

	t.Setenv("NATS_URL", "")
	expectCommand(t, "backup --to "+dir+"/c --server "+source, 0, " 1 stream")
	expectCommand(t, "import --from "+source+" --to "+target, 0, "ORDERS")
	expectCommand(t, "backup --to "+dir+"/d --user app --password secret --server "+target, 0, " 1 stream")

	t.Setenv("NATS_PASSWORD", "stale")
	for line, code := range map[string]int{"placement": 1, "rescue": 1, "mqtt sessions": 1, "restore --from " + dir + "/a": 1, "check": 2} {
		expectCommand(t, line+" --server "+source, code, "Authorization Violation; the login or the certificates are from the NATS_ variables")
	}
}

func TestAProxyLendsNoCertificateOfTheEnvironment(t *testing.T) {
	t.Setenv("NATS_URL", "")
	t.Setenv("NATS_CA", "")
	t.Setenv("NATS_CERT", "missing.pem")
	t.Setenv("NATS_KEY", "missing.key")
	load := func(o checkFlags) (checkFlags, error) {
		o.Servers = []string{"127.0.0.1:1"}
		err := o.loadConnection()
		return o, err
	}

	if o, err := load(checkFlags{proxy: "127.0.0.1:0"}); err != nil || o.TLS != nil || !strings.Contains(o.ConnectHint, "pass --tlscert") {
		t.Errorf("a proxy: %v, with the hint %q", err, o.ConnectHint)
	}
	if _, err := load(checkFlags{}); err == nil || !strings.Contains(err.Error(), "missing.pem") {
		t.Errorf("a check without a proxy does not read the certificate: %v", err)
	}
	named := checkFlags{proxy: "127.0.0.1:0"}
	named.server.Cert = "named.pem"
	if _, err := load(named); err == nil || !strings.Contains(err.Error(), "named.pem") {
		t.Errorf("a proxy does not read the certificate of --tlscert: %v", err)
	}
}

func TestANewBackupOfAnEncryptedServerNeedsADecision(t *testing.T) {
	gate.Only(t, "starts several processes")
	url, dir := startConfigured(t, `jetstream { key: "a key for this test" }`), t.TempDir()
	backup := "backup --server " + url + " --to "
	command(t, "backup", "keygen", dir+"/key")

	refused := t.TempDir()
	expectCommand(t, backup+refused, 1, "pass --key")
	expectCommand(t, backup+refused+" --every 1m", 1, "pass --key")
	if files := must(os.ReadDir(refused))(t); len(files) > 0 {
		t.Errorf("a refused backup has written %v", files)
	}

	expectCommand(t, backup+dir+"/sealed --key "+dir+"/key", 0, "point 1 ")
	expectCommand(t, backup+dir+"/sealed --unencrypted", 1, "is encrypted")
	expectCommand(t, backup+dir+"/clear --unencrypted", 0, "point 1 ")
	expectCommand(t, backup+dir+"/clear", 0, "point 2 ")
	noError(t, os.Remove(dir+"/clear/weir-backup.json"))
	expectCommand(t, backup+dir+"/clear", 0, "point 3 ")

	nc := must(nats.Connect(url, nats.Timeout(patience)))(t)
	defer nc.Close()
	if answer := must(nc.Request("$JS.API.STREAM.NAMES", nil, patience))(t); strings.Contains(string(answer.Data), "encrypt") {
		t.Errorf("a client that did not ask gets %s", answer.Data)
	}
}

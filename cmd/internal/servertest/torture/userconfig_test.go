//go:build unix

package torture

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/cmd/internal/servertest/testbed/nemesis"
	"weir/spec/soak"
)

const productionConfig = `
listen: "production.invalid:4222"
tls { cert_file: "/production/server.pem", key_file: "/production/server.key" }
jetstream { store_dir: "/production/data" }
accounts {
	SHOP {
		jetstream: enabled
		users: [{ user: shop, password: "k7-sesame", permissions: { publish: "$JS.API.>" } }]
	}
}`

// useShopAccount returns survived once it has been refused where productionConfig says so, and has seen the leader of its stream killed.
func useShopAccount() int {
	if _, err := nats.Connect(os.Getenv("NATS_URL")); err == nil {
		return 1
	}
	nc, err := nats.Connect(os.Getenv("NATS_URL"), nats.UserInfo("shop", "k7-sesame"), nats.ReconnectWait(10*time.Millisecond))
	if err != nil {
		return 1
	}
	js, err := nc.JetStream(nats.MaxWait(time.Second))
	if err != nil {
		return 1
	}
	first := ""
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		_ = nc.Publish("refunds", nil) // the refusal comes later
		info, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Replicas: 3})
		switch {
		case err != nil || info.Cluster.Leader == "":
		case first == "":
			first = info.Cluster.Leader
		case info.Cluster.Leader != first:
			return survived
		}
	}
	return 1
}

func withProductionConfig(t *testing.T, fault string) ProgramOptions {
	file := filepath.Join(t.TempDir(), "weir.conf")
	if err := os.WriteFile(file, []byte(productionConfig), 0o600); err != nil {
		t.Fatal(err)
	}
	port, err := testbed.FreePorts()
	if err != nil {
		t.Fatal(err)
	}
	o := ProgramOptions{
		Program: []string{os.Args[0], "shop"}, Duration: time.Hour,
		Cluster: testbed.Options{Nodes: 3, Dir: t.TempDir(), Network: "off", Port: port, Command: []string{os.Args[0], "server"}},
		Nemesis: nemesis.Options{Faults: []string{fault}, Quiet: 2 * time.Second, Hold: 2 * time.Second},
	}
	if err := o.Cluster.UseConfig(file); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestProgramRunsWithTheUsersConfiguration(t *testing.T) {
	soak.Only(t, soak.Elections)
	var out strings.Builder
	o := withProductionConfig(t, "kill-leader")
	o.Out = &out
	code, err := RunProgram(t.Context(), o)
	if code != survived || err != nil || !strings.Contains(out.String(), `Publish Violation - Subject "refunds"`) {
		t.Errorf("exit code %d, error %v; want %d and the missing permission:\n%s", code, err, survived, &out)
	}
}

func TestFaultThatNeedsALoginIsRefusedWithTheUsersConfiguration(t *testing.T) {
	if _, err := RunProgram(t.Context(), withProductionConfig(t, "step-down")); err == nil || !strings.Contains(err.Error(), "step-down") {
		t.Errorf("got %v, want an error that names the fault", err)
	}
}

//go:build unix

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/embedded"
)

func TestBackupCommands(t *testing.T) {
	start := func(clientID string) string {
		options := embedded.Options{StoreDir: t.TempDir(), Config: `listen: "127.0.0.1:-1", mqtt { listen: "127.0.0.1:-1" }`}
		s := must(embedded.Start(t.Context(), options))(t)
		t.Cleanup(func() { _ = s.Shutdown() })
		if clientID != "" {
			must(testbed.DialMQTT(strings.TrimPrefix(s.MQTTURL(), "tcp://"), clientID, true, time.Minute))(t).Close()
		}
		return s.ClientURL()
	}
	old, dir := start("lamp"), t.TempDir()
	nc := must(nats.Connect(old, nats.Timeout(patience)))(t)
	defer nc.Close()

	names := strings.NewReplacer("BACKUP", dir+"/b --key "+dir+"/key", "DIR", dir, "=OLD", "="+old, "=NEW", "="+start(""), "=USED", "="+start("fan"))
	expect := func(line string, wantCode int, want string) {
		t.Helper()
		if out, code := command(t, strings.Fields(names.Replace(line))...); code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("weir %s: exit code %d, want %d and %q\n%s", line, code, wantCode, want, out)
		}
	}

	must(nc.Request("$JS.API.STREAM.CREATE.ORDERS", []byte(`{"name":"ORDERS","subjects":["orders"]}`), patience))(t)
	must(nc.Request("orders", []byte("one"), patience))(t)
	expect("backup keygen DIR/key", 0, "Keep a copy")
	expect("backup keygen DIR/key", 1, "exists")
	expect("backup --server=OLD --to BACKUP --keep 30d", 0, "point 1 ")
	before := " --at " + time.Now().Format(time.RFC3339Nano)
	must(nc.Request("$JS.API.STREAM.PURGE.ORDERS", nil, patience))(t)
	expect("backup --server=OLD --to BACKUP", 0, "point 2 ")

	expect("backup list --from DIR/b", 1, "is encrypted")
	expect("backup list --from BACKUP --last 1", 0, "1 earlier points")
	expect("backup verify --from BACKUP --at 1d", 1, "no point is as old")
	expect("backup verify --from BACKUP --point 1", 0, "ORDERS: 1 messages")

	expect("restore --server=OLD --from BACKUP --stream ORDERS"+before, 1, "exists and differs")
	expect("restore --server=OLD --from BACKUP --stream ORDERS --as COPY"+before, 0, "COPY: restored with 1 messages")
	expect("restore --server=NEW --from BACKUP"+before, 0, "ORDERS: restored with 1 messages")
	expect("restore --server=NEW --from BACKUP"+before, 0, "ORDERS: is there already")
	expect("mqtt sessions --server=NEW", 0, "lamp")

	expect("backup --server=USED --to BACKUP", 1, "another cluster than that of point 2")
	expect("backup --server=NEW --to BACKUP", 0, "point 3 ")
	expect("restore --server=USED --from BACKUP --set max_aeg=0", 1, "unknown field")
	expect("restore --server=USED --from BACKUP", 1, "other sessions")
	expect("backup export --from BACKUP --to DIR/out", 0, "$MQTT_weir")
	expect("mqtt restore DIR/out --replace --server=USED", 0, "")
	expect("mqtt sessions --server=USED", 0, "lamp")
}

func TestLongDuration(t *testing.T) {
	const refused = 0
	for text, want := range map[string]time.Duration{
		"30d": 720 * time.Hour, "1d12h": 36 * time.Hour, "90s": 90 * time.Second,
		"": refused, "30": refused, "d": refused, "-1h": refused, "1d-1h": refused, "65535d2000000h": refused,
	} {
		var d longDuration
		if err := d.Set(text); time.Duration(d) != want || (err != nil) != (want == refused) {
			t.Errorf("%q: %v, %v", text, time.Duration(d), err)
		}
	}
}

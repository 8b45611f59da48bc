//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/embedded"
	"weir/spec/gate"
	"weir/transport/mqttwire"
)

// The sessions are first imported into another server, which is a backup and a restore.
func TestMQTTCommands(t *testing.T) {
	gate.Only(t, "starts processes")

	const topics = 4000 // more than a page of the list, and than one command removes
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	old, err := embedded.Start(t.Context(), embedded.Options{StoreDir: t.TempDir(), Config: `listen: "127.0.0.1:-1", mqtt { listen: "127.0.0.1:-1" }`})
	check(err)
	defer func() { check(old.Shutdown()) }()
	device, err := testbed.DialMQTT(strings.TrimPrefix(old.MQTTURL(), "tcp://"), "the lamp", true, time.Minute)
	check(err)
	defer device.Close()

	for i := range uint16(topics) {
		device.Queue(&mqttwire.Packet{Type: mqttwire.PUBLISH, Retain: true, QoS: 1, ID: i + 1, Topic: fmt.Append(nil, "home/", i), Payload: []byte("on")})
	}
	check(device.Flush())
	for range topics {
		_, err := device.Expect(mqttwire.PUBACK)
		check(err)
	}
	check(device.Subscribe("home/+", 1))

	next := startServer(t, t.TempDir())
	if out, code := command(t, "import", "--from", old.ClientURL(), "--to", next.url); code != 0 {
		t.Fatal(out)
	}

	for _, c := range []struct {
		args        []string
		code, lines int
		want        string
	}{
		{[]string{"sessions"}, 0, 2, `"the lamp" +\S+Z +- +2976 +\d+ +1024 +0 +home/\+`},
		{[]string{"retained"}, 0, 1 + topics, `home/3999 +1 `},
		{[]string{"remove", "home/#/x"}, 1, 1, `is no topic filter`},
		{[]string{"remove", "home/7"}, 0, 1, `removed: 1\n`},
		{[]string{"remove", "#"}, 0, 1, `removed: 3999\n`},
		{[]string{"end", "the lamp"}, 0, 1, `Ended`},
		{[]string{"end", "the lamp"}, 1, 1, `has no session`},
		{[]string{"end", "$share/workers/jobs"}, 1, 1, `ends with the last session`},
		{[]string{"sessions", "--json"}, 0, 1, `^\[\]`},
	} {
		out, code := command(t, append(append([]string{"mqtt"}, c.args...), "-s", next.url)...)
		if code != c.code || strings.Count(out, "\n") != c.lines || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("weir mqtt %v: exit code %d, %.300q; want %d and %d lines with %s", c.args, code, out, c.code, c.lines, c.want)
		}
	}
}

func TestMQTTRestoreAfterADeviceHasConnected(t *testing.T) {
	gate.Only(t, "starts processes")

	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	serverWith := func(clientID string) string {
		s, err := embedded.Start(t.Context(), embedded.Options{StoreDir: t.TempDir(), Config: `listen: "127.0.0.1:-1", mqtt { listen: "127.0.0.1:-1" }`})
		check(err)
		t.Cleanup(func() { check(s.Shutdown()) })
		device, err := testbed.DialMQTT(strings.TrimPrefix(s.MQTTURL(), "tcp://"), clientID, true, time.Minute)
		check(err)
		t.Cleanup(func() { device.Close() })
		return s.ClientURL()
	}

	nc, err := dial(serverWith("saved"))
	check(err)
	defer nc.Close()
	chunks, err := nc.SubscribeSync("chunks")
	check(err)
	info, err := nc.Request("$JS.API.STREAM.SNAPSHOT.$MQTT_weir", []byte(`{"deliver_subject":"chunks"}`), time.Minute)
	check(err)
	whole, err := chunks.NextMsg(time.Minute)
	check(err)

	url, dir := serverWith("early"), t.TempDir()
	check(os.WriteFile(filepath.Join(dir, "backup.json"), info.Data, 0o600))
	for _, c := range []struct {
		archive             []byte
		flag, want, session string
	}{
		{whole.Data, "--replace=false", "--replace gives up", "early"},
		{whole.Data[:len(whole.Data)-1], "--replace", "malformed", "early"},
		{whole.Data, "--replace", "Restored", "saved"},
	} {
		check(os.WriteFile(filepath.Join(dir, "stream.arc.s2"), c.archive, 0o600))
		out, _ := command(t, "mqtt", "restore", dir, c.flag, "-s", url)
		sessions, _ := command(t, "mqtt", "sessions", "-s", url)
		if !strings.Contains(out, c.want) || !strings.Contains(sessions, c.session) {
			t.Errorf("got %q and %q, want %q and the session %q", out, sessions, c.want, c.session)
		}
	}

	t.Run("to a cluster", func(t *testing.T) {
		_, cluster, _ := startTestbed(t, 3)
		if out, code := command(t, "mqtt", "restore", dir, "-s", cluster.URL(0)); code != 0 || !strings.Contains(out, "only one replica") {
			t.Errorf("restore into a cluster: exit code %d, %q; want 0 and a note about the replica", code, out)
		}
	})

	tooLarge := strings.Replace(string(info.Data), `"max_bytes":-1`, `"max_bytes":1000000000000000000`, 1)
	check(os.WriteFile(filepath.Join(dir, "backup.json"), []byte(tooLarge), 0o600))
	for _, deletes := range []bool{true, false} {
		out, code := command(t, "mqtt", "restore", dir, "--replace", "-s", url)
		if code != 1 || strings.Contains(out, "already deleted") != deletes {
			t.Errorf("restore beyond the limit: exit code %d, %q; want 1, and a note about the deletion: %t", code, out, deletes)
		}
	}
}

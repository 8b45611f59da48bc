//go:build unix

package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/gate"
	"weir/spec/soak"
)

// contents returns name, size and bytes of every file below a directory.
func contents(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		fmt.Fprintf(&all, "%s %d %q\n", path, len(text), text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

func TestInspectPrintsWhatIsStoredAndChangesNothing(t *testing.T) {
	gate.Only(t, "starts several processes")

	s := startServer(t, t.TempDir())
	js, err := jetstream.New(s.connect(), jetstream.WithDefaultTimeout(patience))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	consumer, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c1", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if _, err := js.Publish(t.Context(), "orders.new", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	m, err := consumer.Next(jetstream.FetchMaxWait(patience))
	if err != nil {
		t.Fatal(err)
	}
	if err := m.DoubleAck(t.Context()); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(s.dir, "data")
	if out, code := command(t, "inspect", data); code != 1 || !strings.Contains(out, "stop it first") {
		t.Errorf("with the server running: exit code %d, %s", code, out)
	}
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		s.end(signal)
		before := contents(t, data)
		out, code := command(t, "inspect", data, "--log")
		for _, want := range []string{
			"stream '$G > ORDERS' (group 10)", `publish subject="orders.new" payload=1B`,
			"state: 5 messages", "sequences [1,5]", "consumer c1: delivered 1 (stream 1), ack floor 1 (stream 1)",
		} {
			if code != 0 || !strings.Contains(out, want) || strings.Contains(out, "DAMAGE") {
				t.Errorf("after %v: exit code %d, no %q in\n%s", signal, code, want, out)
			}
		}
		if contents(t, data) != before {
			t.Errorf("after %v: inspection changed files", signal)
		}
		if signal == syscall.SIGKILL {
			s.start()
		}
	}
	if out, code := command(t, "inspect", t.TempDir()); code != 1 || !strings.Contains(out, "no data directory") {
		t.Errorf("of an empty directory: exit code %d, %s", code, out)
	}
}

func TestInspectNeedsTheKeyOfAnEncryptedDirectory(t *testing.T) {
	gate.Only(t, "starts several processes")

	dir := t.TempDir()
	conf, data := filepath.Join(dir, "weir.conf"), filepath.Join(dir, "data")
	if err := os.WriteFile(conf, []byte("jetstream { key: swordfish, cipher: aes }"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, dir, "-c", conf)
	if _, err := s.connect().Request("$JS.API.STREAM.CREATE.ORDERS", []byte(`{"name":"ORDERS"}`), patience); err != nil {
		t.Fatal(err)
	}
	s.end(syscall.SIGKILL)
	for key, want := range map[string]string{
		"": "is encrypted", "herring": "is encrypted", "swordfish": "stream '$G > ORDERS'", `"swordfish"`: "stream '$G > ORDERS'",
	} {
		t.Setenv("JS_KEY", key)
		if out, _ := command(t, "inspect", data); !strings.Contains(out, want) || strings.Contains(out, "DAMAGE") {
			t.Errorf("key %q: no %q in\n%s", key, want, out)
		}
	}
}

// TestInspectFailsWhereItReportsDamage damages each kind of file in turn.
func TestInspectFailsWhereItReportsDamage(t *testing.T) {
	soak.Only(t, soak.Timing) // a stopping server has a second for its checkpoints
	s := startServer(t, t.TempDir())
	nc := s.connect()
	for _, request := range [][2]string{{"$JS.API.STREAM.CREATE.S", `{"name":"S"}`}, {"S", "precious"}} {
		if _, err := nc.Request(request[0], []byte(request[1]), patience); err != nil {
			t.Fatal(err)
		}
	}
	// Enough to make the stream write blocks and a checkpoint.
	for range 100 {
		if _, err := nc.Request("S", bytes.Repeat([]byte("precious"), 100<<10), patience); err != nil {
			t.Fatal(err)
		}
	}
	s.end(syscall.SIGTERM)
	data := filepath.Join(s.dir, "data", "jetstream")
	if out, code := command(t, "inspect", data, "--group", "77"); code != 1 || !strings.Contains(out, "there is no group 77") {
		t.Errorf("of an unknown group: exit code %d, %s", code, out)
	}
	for _, pattern := range []string{"groups/10/msgs/*", "groups/10/checkpoint/*"} {
		files, _ := filepath.Glob(filepath.Join(data, pattern))
		if len(files) == 0 {
			t.Fatalf("there is no file %s", pattern)
		}
		for _, file := range files {
			if err := os.WriteFile(file, bytes.Repeat([]byte{0x55}, 8<<10), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if out, code := command(t, "inspect", data); code != 1 || !strings.Contains(out, "DAMAGE: ") {
			t.Errorf("with damage in %s: exit code %d, %s", pattern, code, out)
		}
	}
}

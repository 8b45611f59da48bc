//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"weir/node/embedded"
	"weir/spec/gate"
	"weir/spec/soak"
)

func damageFiles(t *testing.T, pattern string, damage func(file []byte)) {
	for _, name := range must(filepath.Glob(pattern))(t) {
		file := must(os.ReadFile(name))(t)
		damage(file)
		noError(t, os.WriteFile(name, file, 0o600))
	}
}

// zeroFrom returns the damage that clears n bytes of a file from where a text begins, if the file has it.
func zeroFrom(text []byte, n int) func(file []byte) {
	return func(file []byte) {
		if at := bytes.Index(file, text); at >= 0 {
			clear(file[at:min(at+n, len(file))])
		}
	}
}

func TestSalvagedStreamsCanBeRestored(t *testing.T) {
	soak.Only(t, soak.Timing) // a stopping server has a second for its checkpoints
	const published = 6000
	payload := func(seq uint64) []byte { return fmt.Appendf(nil, "%02000d", seq) }

	s := startServer(t, t.TempDir())
	js := must(jetstream.New(s.connect(), jetstream.WithPublishAsyncMaxPending(published), jetstream.WithDefaultTimeout(patience)))(t)
	stream := must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))(t)
	publish := func(first, last uint64) {
		for seq := first; seq <= last; seq++ {
			must(js.PublishAsync("S", payload(seq)))(t)
		}
		<-js.PublishAsyncComplete()
	}
	publish(1, 10)
	noError(t, stream.DeleteMsg(t.Context(), 7))
	worker := must(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "worker"}))(t)
	noError(t, must(worker.Next(jetstream.FetchMaxWait(patience)))(t).DoubleAck(t.Context()))
	publish(11, published)
	s.end(syscall.SIGTERM)

	for _, c := range []struct {
		name, files string
		damage      func(file []byte)
		lost        uint64
	}{
		{"head of the checkpoint", "checkpoint/*", func(file []byte) { file[bytes.LastIndex(file, []byte(`"name":"S"`))] ^= 4 }, 0},
		{"three messages", "msgs/*", zeroFrom(payload(100), 4096), 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, backup := t.TempDir(), t.TempDir()
			noError(t, os.CopyFS(dir, os.DirFS(filepath.Join(s.dir, "data"))))
			damageFiles(t, dir+"/jetstream/groups/10/"+c.files, c.damage)
			// A log that is whole from its first entry would make up for all other damage.
			damageFiles(t, dir+"/jetstream/wal/*.seg", zeroFrom(payload(1), 1))

			report, code := command(t, "salvage", dir, "--to", backup)
			if code != 1 || !strings.Contains(report, "DAMAGED") {
				t.Fatal(report)
			}
			t.Log(report)
			if out, code := command(t, "salvage", dir, "--to", backup); code != 1 || !strings.Contains(out, "holds a backup already") {
				t.Errorf("a second salvage exits with %d: %s", code, out)
			}
			target := startServer(t, t.TempDir())
			if out, code := command(t, "restore", "--server", target.url, "--from", backup); code != 0 {
				t.Fatal(report, out)
			}

			js := must(jetstream.New(target.connect(), jetstream.WithDefaultTimeout(patience)))(t)
			restored := must(js.Stream(t.Context(), "S"))(t)
			if n := restored.CachedInfo().State.Msgs; n < published-1-c.lost || n >= published {
				t.Errorf("%d messages are restored:\n%s", n, report)
			}
			if last := must(restored.GetMsg(t.Context(), published))(t); !bytes.Equal(last.Data, payload(published)) {
				t.Errorf("the last message is %q", last.Data)
			}
			if info := must(restored.Consumer(t.Context(), "worker"))(t).CachedInfo(); info.AckFloor.Stream != 1 {
				t.Errorf("the consumer has acknowledged up to %d, want 1", info.AckFloor.Stream)
			}
		})
	}
}

func TestSalvagedStreamDoesNotCopyItsSourceAgain(t *testing.T) {
	gate.Only(t, "starts several processes")

	connect := func(s *server) jetstream.JetStream {
		return must(jetstream.New(s.connect(), jetstream.WithDefaultTimeout(patience)))(t)
	}
	// nextCopy publishes to the origin, and returns the first copied message that S has.
	nextCopy := func(js jetstream.JetStream, payload string) string {
		must(js.Publish(t.Context(), "ORIGIN", []byte(payload)))(t)
		reader := must(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: payload, FilterSubject: "ORIGIN"}))(t)
		return string(must(reader.Next(jetstream.FetchMaxWait(patience)))(t).Data())
	}

	s := startServer(t, t.TempDir())
	js := connect(s)
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"S"}, Sources: []*jetstream.StreamSource{{Name: "ORIGIN"}}}
	must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORIGIN"}))(t)
	stream := must(js.CreateStream(t.Context(), config))(t)
	nextCopy(js, "old")
	noError(t, stream.Purge(t.Context()))
	for _, payload := range []string{"to be damaged", "later", "last"} {
		must(js.Publish(t.Context(), "S", []byte(payload)))(t)
	}
	s.end(syscall.SIGTERM)

	dir, backup := filepath.Join(s.dir, "data"), t.TempDir()
	damageFiles(t, dir+"/jetstream/groups/11/checkpoint/*", zeroFrom([]byte(`"name":"S"`), 1))
	damageFiles(t, dir+"/jetstream/wal/*.seg", zeroFrom([]byte("to be damaged"), 1))
	if report, code := command(t, "salvage", dir, "--to", backup); code != 1 || !strings.Contains(report, "its last state is lost") {
		t.Fatal(report)
	}

	target := startServer(t, t.TempDir())
	for range 2 { // the second run has to recognize the streams
		if out, code := command(t, "restore", "--server", target.url, "--from", backup); code != 0 {
			t.Fatal(out)
		}
	}
	if got := nextCopy(connect(target), "new"); got != "new" {
		t.Errorf("the message %q was copied again", got)
	}
}

// stoppedWithStreams returns the store directory of a server that had the streams A and B, and a memory stream.
func stoppedWithStreams(t *testing.T, config string) (dir string) {
	dir = t.TempDir()
	s := must(embedded.Start(t.Context(), embedded.Options{StoreDir: dir, Config: config}))(t)
	nc := must(dial(s.ClientURL()))(t)
	defer nc.Close()
	js := must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience)))(t)
	for _, stream := range []jetstream.StreamConfig{{Name: "A"}, {Name: "B"}, {Name: "MEMORY", Storage: jetstream.MemoryStorage}} {
		must(js.CreateStream(t.Context(), stream))(t)
		must(js.Publish(t.Context(), stream.Name, []byte("the message of "+stream.Name)))(t)
	}
	must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "EMPTY"}))(t)
	noError(t, s.Shutdown())
	return dir
}

func TestSalvageFailsOnlyIfSomethingIsMissing(t *testing.T) {
	gate.Only(t, "starts several processes")
	dir := stoppedWithStreams(t, "")
	expect := func(wantCode int, want string, flags ...string) {
		t.Helper()
		backup := t.TempDir()
		if out, code := command(t, append([]string{"salvage", dir, "--to", backup}, flags...)...); code != wantCode || !strings.Contains(out, want) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s", flags, code, wantCode, want, out)
		}
		if out, code := command(t, "backup", "verify", "--from", backup); !strings.Contains(out, "B: 1 messages and 0 consumers are intact") {
			t.Errorf("%v: verifying the backup exits with %d:\n%s", flags, code, out)
		}
	}
	expect(0, "complete")

	for _, files := range []string{"groups/*/msgs/*", "wal/*.seg"} {
		damageFiles(t, dir+"/jetstream/"+files, zeroFrom([]byte("the message of A"), 1))
	}
	expect(1, "not every stream was saved completely (1 damaged or lost)")
	expect(0, "complete", "--stream", "B")
}

func TestSalvageDecryptsOnlyIfItIsTold(t *testing.T) {
	gate.Only(t, "starts several processes")
	plain, encrypted := stoppedWithStreams(t, ""), stoppedWithStreams(t, `jetstream { key: "a key for this test" }`)
	t.Setenv("JS_KEY", "a key for this test")
	key := filepath.Join(t.TempDir(), "backup.key")
	command(t, "backup", "keygen", key)

	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{args: []string{encrypted}, code: 1, want: "pass --key"},
		{args: []string{encrypted, "--key", key}, want: "complete"},
		{args: []string{encrypted, "--unencrypted"}, want: "NOT ENCRYPTED"},
		{args: []string{plain}, want: "complete"},
	} {
		backup := t.TempDir()
		out, code := command(t, append([]string{"salvage", "--to", backup}, c.args...)...)
		written := len(must(os.ReadDir(backup))(t)) > 0
		if code != c.code || !strings.Contains(out, c.want) || written != (c.code == 0) {
			t.Errorf("%v: exit code %d, want %d and %q; something is written: %t\n%s", c.args, code, c.code, c.want, written, out)
		}
	}
}

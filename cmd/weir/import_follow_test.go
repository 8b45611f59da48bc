//go:build unix

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/spec/gate"
	"weir/spec/soak"
)

// following is a running weir import --follow.
type following struct {
	t     *testing.T
	cmd   *exec.Cmd
	input io.Writer
	out   *buffer
	ended chan struct{}
	limit time.Duration
}

func startFollowing(t *testing.T, args ...string) *following {
	f := &following{t: t, out: &buffer{awaits: map[string]chan struct{}{}}, ended: make(chan struct{}), limit: 4 * patience}
	f.cmd = exec.Command(os.Args[0], append([]string{"import", "--follow"}, args...)...)
	f.cmd.Env = append(os.Environ(), asCommand+"=1")
	f.cmd.Stdout, f.cmd.Stderr = f.out, f.out
	f.input = must(f.cmd.StdinPipe())(t)
	noError(t, f.cmd.Start())

	go func() {
		_ = f.cmd.Wait() // ProcessState has the outcome
		close(f.ended)
	}()
	t.Cleanup(f.kill)
	return f
}

func (f *following) kill() {
	_ = f.cmd.Process.Kill() // it may have ended
	<-f.ended
}

func (f *following) await(text string) *following {
	f.t.Helper()
	select {
	case <-f.out.written(text):
	case <-f.ended:
	case <-time.After(f.limit):
	}
	if !strings.Contains(f.out.String(), text) {
		f.t.Fatalf("the output lacks %q:\n%s", text, f.out)
	}
	return f
}

func (f *following) word() *following {
	must(fmt.Fprintln(f.input, "switch"))(f.t)
	return f
}

func (s *site) fill(subject string, n int) {
	for i := range n {
		must(s.js.Publish(s.ctx(), subject, fmt.Append(nil, i)))(s.t)
	}
}

func TestImportFollowsChangesAcrossRestarts(t *testing.T) {
	soak.Only(t, soak.Timing)
	ctx, old := t.Context(), startReference(t, 1)
	from := connectSite(t, old)
	streams := map[string]jetstream.Stream{}
	create := func(config jetstream.StreamConfig) {
		config.Subjects, config.Duplicates = []string{config.Name + ".*"}, time.Hour
		streams[config.Name] = must(from.js.CreateStream(ctx, config))(t)
		must(streams[config.Name].CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour}))(t)
		must(from.js.Publish(ctx, config.Name+".first", nil))(t)
		must(from.js.Publish(ctx, config.Name+".a", nil, jetstream.WithMsgID("id")))(t)
		from.fill(config.Name+".a", 8)
	}
	for _, config := range []jetstream.StreamConfig{
		{Name: "LOG"}, {Name: "PURGED"}, {Name: "AGAIN"}, {Name: "SPARSE"}, {Name: "KEYS", MaxMsgsPerSubject: 2},
		{Name: "JOBS", Retention: jetstream.WorkQueuePolicy}, {Name: "MEMORY", Storage: jetstream.MemoryStorage, MaxMsgs: 12},
	} {
		create(config)
	}

	target := startServer(t, t.TempDir())
	startFollowing(t, "--from", old, "--to", target.url).await("Caught up").kill()
	if _, err := connectSite(t, target.url).js.Stream(ctx, "LOG"); err == nil {
		t.Fatal("an unfinished copy is visible")
	}
	target.end(syscall.SIGKILL)
	target.start()

	noError(t, streams["LOG"].DeleteMsg(ctx, 5))
	from.fill("LOG.b", 100)
	from.ack(from.take("LOG", "c", 6)[2:])
	noError(t, streams["PURGED"].Purge(ctx))
	noError(t, from.js.DeleteStream(ctx, "AGAIN"))
	create(jetstream.StreamConfig{Name: "AGAIN"})
	from.fill("SPARSE.a", 200)
	noError(t, streams["SPARSE"].Purge(ctx, jetstream.WithPurgeSubject("SPARSE.a")))
	from.fill("KEYS.a", 200)
	from.fill("MEMORY.a", 5)

	f := startFollowing(t, "--from", old, "--to", target.url, "--idle", "1ms").await("Caught up")
	from.ack(from.take("JOBS", "c", 5)[1:])
	create(jetstream.StreamConfig{Name: "NEW"})
	f.word().await("Clients may switch")
	if strings.Count(f.out.String(), "is discarded") != 1 {
		t.Errorf("only AGAIN is to be copied anew:\n%s", f.out)
	}

	to := connectSite(t, target.url)
	for name := range streams {
		want, got := from.look(name), to.look(name)
		if diff := cmp.Diff(want.Messages, got.Messages); diff != "" || want.State.LastSeq != got.State.LastSeq {
			t.Errorf("%s ends at %d, want %d; -source +target:\n%s", name, got.State.LastSeq, want.State.LastSeq, diff)
		}
		if w, g := want.Consumers[0], got.Consumers[0]; w.NumPending != g.NumPending || w.NumAckPending != g.NumAckPending {
			t.Errorf("%s has the consumer %+v, want %+v", name, g, w)
		}
	}
	for _, subject := range []string{"LOG.a", "JOBS.a", "PURGED.a"} {
		if ack := must(to.js.Publish(ctx, subject, nil, jetstream.WithMsgID("id")))(t); !ack.Duplicate {
			t.Errorf("%s takes a duplicate", subject)
		}
	}
}

func TestImportWaitsForWritersAndCanBeGivenUp(t *testing.T) {
	gate.Only(t, "starts several processes")

	old, target := startReference(t, 1), startServer(t, t.TempDir())
	from := connectSite(t, old)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))(t)
	expectImport(t, old, old, 1, "source and target are the same")

	f := startFollowing(t, "--from", old, "--to", target.url, "--idle", "1h").word()
	awaitCondition(t, func(context.Context) error {
		from.fill("S", 1)
		if !strings.Contains(f.out.String(), "to stop: S got messages") {
			return fmt.Errorf("the writer is not named:\n%s", f.out)
		}
		return nil
	})
	f.kill()

	nc := target.connect()
	expectRefusals := func() {
		for _, stage := range []string{
			`"action":"discard","label":"another:copy"`, `"action":"trim","label":"another:copy","trim":{"below":9}`,
			`"action":"append","label":"another:copy"`, `"action":"finish","label":"another:copy"`, `"action":"trim"`,
		} {
			answer := must(nc.Request("$JS.API.STREAM.RESTORE.S", []byte(`{"weir_stage":{`+stage+`}}`), patience))(t)
			if !strings.Contains(string(answer.Data), `"err_code"`) {
				t.Errorf("%s is answered with %s", stage, answer.Data)
			}
		}
	}
	expectRefusals()

	expectImport(t, old, target.url, 1, "weir import --discard")
	if out, code := command(t, "import", "--discard", "--to", target.url); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	expectImport(t, old, target.url, 0, "1 of 1 streams")
	expectRefusals()
}

func TestImportConvertsRetainedMessages(t *testing.T) {
	old, target := startReference(t, 1), startServer(t, t.TempDir())
	from := connectSite(t, old)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "$MQTT_rmsgs", Subjects: []string{"$MQTT.rmsgs.>"}}))(t)
	must(from.js.Publish(t.Context(), "$MQTT.rmsgs.door.1", []byte(`{"topic":"door/1","msg":"b3Blbg==","flags":3}`)))(t)

	expectImport(t, old, target.url, 0, "1 retained messages, converted")
	expectImport(t, old, target.url, 0, "was there already")
	if out, _ := command(t, "mqtt", "retained", "-s", target.url); !strings.Contains(out, "door/1") {
		t.Errorf("the retained messages are:\n%s", out)
	}
}

func TestImportNamesTheAccountsThatAreLeftOut(t *testing.T) {
	soak.Only(t, soak.Timing)
	config := "jetstream {}\nsystem_account: SYS\naccounts {\nSYS { users: [{user: sys, password: sys}] }\n"
	for _, name := range []string{"A", "B", "C", "EMPTY"} {
		config += fmt.Sprintf("%s { jetstream: enabled, users: [{user: %[1]s, password: %[1]s}] }\n", name)
	}
	old, target := startLeafServer(t, false, "%s}", config), startLeafServer(t, true, "%s}", config)
	for _, user := range []string{"A", "B", "C"} {
		must(must(jetstream.New(old.client(user), jetstream.WithDefaultTimeout(patience)))(t).CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))(t)
	}

	file := filepath.Join(t.TempDir(), "accounts")
	noError(t, os.WriteFile(file, []byte("# two of three\nA --user A --password A\nB  --user B --password \"B\"\n"), 0o600))
	out, code := command(t, "import", "--from", old.url, "--to", target.url, "--accounts", file, "--system-user=sys", "--system-password=sys")
	if code != 1 || !strings.Contains(out, "2 of 2 streams") || !strings.HasSuffix(out, "left out: C\n") {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
}

// The hub is replaced under a leaf node of nats-server, whose sources start over at an origin with a new identity.
func TestImportLetsASourceAtALeafGoOn(t *testing.T) {
	if *moveMiB == 0 {
		t.Skip("the leaf takes up to half a minute to miss its heartbeats; run make move")
	}
	ctx, link := t.Context(), testbed.Loopback(ports(t, 1))
	const hub = "jetstream { domain: hub }\n"
	listening := fmt.Sprintf(hub+"leafnodes { listen: %q }", link)
	old, target := startLeafServer(t, false, "%s", listening), startLeafServer(t, true, hub)
	leaf := startLeafServer(t, false, "jetstream { domain: edge }\nleafnodes { remotes: [{url: %q}] }", "nats-leaf://"+link)

	from, edge := connectSite(t, old.url), connectSite(t, leaf.url)
	must(from.js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))(t)
	from.fill("S", 3)
	barrier(t, old.client(""), leaf.client(""))
	copied := must(edge.js.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "S", Domain: "hub"}}}))(t)
	reader := must(copied.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour}))(t)
	edge.take("COPY", "c", 3)

	startFollowing(t, "--from", old.url, "--to", target.url, "--switch", "--idle", "1ms").await("Clients may switch")
	old.stop()
	target.stop()
	noError(t, os.WriteFile(target.file, []byte(listening), 0o600))
	target.weir.start()
	must(connectSite(t, target.weir.url).js.Publish(ctx, "S", []byte("new")))(t)
	if m := must(reader.Next(jetstream.FetchMaxWait(4 * patience)))(t); string(m.Data()) != "new" {
		t.Fatalf("the leaf copies %q again", m.Data())
	}
}

func TestImportIsNotHeldUpByItsOwnAdvisories(t *testing.T) {
	soak.Only(t, soak.Timing)
	old := startReference(t, 1)
	from := connectSite(t, old)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"$JS.EVENT.ADVISORY.API"}}))(t)

	startFollowing(t, "--from", old, "--to", startServer(t, t.TempDir()).url, "--switch", "--idle", "1ms").await("Clients may switch")
	expectImport(t, old, startServer(t, t.TempDir()).url, 0, "1 of 1 streams")
}

func TestImportBeginsWithTheStreamOfDeadLetters(t *testing.T) {
	gate.Only(t, "starts several processes")

	old := startReference(t, 1)
	from := connectSite(t, old)
	for name, subject := range map[string]string{"JOBS": "jobs", "LETTERS": "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.JOBS.*"} {
		must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{subject}}))(t)
	}

	for _, mode := range []string{"--switch=false", "--switch"} {
		out, code := command(t, "import", "--from", old, "--to", startServer(t, t.TempDir()).url, "--idle", "1ms", mode)
		if _, later, _ := strings.Cut(out, "LETTERS: 0 messages"); code != 0 || !strings.Contains(later, "JOBS: 0 messages") {
			t.Errorf("%s: exit code %d:\n%s", mode, code, out)
		}
	}
}

func TestImportDoesNotTakeMissingKeysForOverwritten(t *testing.T) {
	gate.Only(t, "starts several processes")

	old, target := startReference(t, 1), startServer(t, t.TempDir()).url
	from, to := connectSite(t, old), connectSite(t, target)
	config := jetstream.StreamConfig{Name: "KEYS", Subjects: []string{"k.*"}, MaxMsgsPerSubject: 1}
	must(from.js.CreateStream(t.Context(), config))(t)
	from.fill("k.a", 1)
	from.fill("k.b", 1)

	// An application has created its bucket at the target.
	must(to.js.CreateStream(t.Context(), config))(t)
	to.fill("k.b", 5)
	expectImport(t, old, target, 1, "has none in common")

	noError(t, to.js.DeleteStream(t.Context(), "KEYS"))
	expectImport(t, old, target, 0, "1 of 1 streams")
	to.fill("k.b", 5)
	expectImport(t, old, target, 0, "was there already")

	from.fill("k.late", 1)
	expectImport(t, old, target, 1, "lacks 1 message (sequence 3)")
}

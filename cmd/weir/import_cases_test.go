//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/spec/natsserver"
	"weir/spec/soak"
)

// startReference starts n reference servers, as a cluster if there are several, and returns the URL of the first.
func startReference(t *testing.T, n int) string {
	t.Helper()
	var base int
	var routes []string
	if n > 1 {
		base = ports(t, n)
		for i := range n {
			routes = append(routes, strconv.Quote("nats://"+testbed.Loopback(base+i)))
		}
	}
	var url string
	for i := range n {
		o := natsserver.Options{JetStream: true, StoreDir: t.TempDir()}
		if n > 1 {
			o.Config = fmt.Sprintf("server_name: old%d, cluster { name: old, listen: %q, routes: [%s] }", i, testbed.Loopback(base+i),
				strings.Join(routes, ", "))
		}
		if s := natsserver.Start(t, o); i == 0 {
			url = s.URL()
		}
	}
	return url
}

// expectImport runs an import, and checks its exit code and that its output has the given texts.
func expectImport(t *testing.T, from, to string, wantCode int, texts ...string) {
	t.Helper()
	out, code := command(t, "import", "--from", from, "--to", to)
	if code != wantCode {
		t.Fatalf("exit code %d, want %d:\n%s", code, wantCode, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

// take waits for the next n messages of a consumer.
func (s *site) take(stream, consumer string, n int) (all []jetstream.Msg) {
	s.t.Helper()
	c := must(s.js.Consumer(s.ctx(), stream, consumer))(s.t)
	for range n {
		all = append(all, must(c.Next(jetstream.FetchMaxWait(patience)))(s.t))
	}
	return all
}

func (s *site) ack(messages []jetstream.Msg) {
	s.t.Helper()
	for _, m := range messages {
		if err := m.DoubleAck(s.ctx()); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestImportedQueueDoesNotCopyFinishedJobsAgain(t *testing.T) {
	soak.Only(t, soak.Timing)
	old := startReference(t, 1)
	from := connectSite(t, old)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"o.*"}}))(t)
	queue := must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy, Sources: []*jetstream.StreamSource{
		{Name: "ORDERS", FilterSubject: "o.a"},
		{Name: "ORDERS", SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "o.b", Destination: "b"}}},
	}}))(t)
	must(queue.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour}))(t)
	for _, subject := range []string{"o.a", "o.b", "o.a", "o.b"} {
		must(from.js.Publish(t.Context(), subject, []byte("old")))(t)
	}
	from.ack(from.take("JOBS", "c", 4)[1:]) // the header of the one that is left names an early position

	target := startServer(t, t.TempDir())
	expectImport(t, old, target.url, 0, "JOBS: 1 messages and 1 consumers, compared")
	to := connectSite(t, target.url)
	for _, subject := range []string{"o.a", "o.b"} {
		must(to.js.Publish(t.Context(), subject, []byte("new")))(t)
		if m := to.take("JOBS", "c", 1)[0]; string(m.Data()) != "new" {
			t.Errorf("a finished job on %s runs again", m.Subject())
		}
	}
}

func TestImportFromAClusterSaysWhatIsDeliveredAgain(t *testing.T) {
	old := startReference(t, 3)
	from := connectSite(t, old)
	ctx, cancel := context.WithTimeout(t.Context(), 6*patience)
	defer cancel()
	var stream jetstream.Stream
	if err := testbed.Retry(ctx, func(ctx context.Context) (err error) { // until the cluster has formed
		stream, err = from.js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		must(from.js.Publish(ctx, fmt.Sprint("s.", i%2), nil))(t)
	}
	must(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "gaps", AckWait: time.Hour, FilterSubject: "s.0", Replicas: 3}))(t)
	must(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "busy", AckWait: time.Hour}))(t)
	from.ack(from.take("S", "gaps", 5)[1:])
	from.ack(from.take("S", "busy", 5)[:2])
	expectImport(t, old, startServer(t, t.TempDir()).url, 1,
		"DIFFERS: consumer gaps delivers 5 messages (sequences 1 to 9) again, of which 4 were finished at the source",
		"S: consumer busy delivers 3 messages (sequences 3 to 5) again at once, none of them finished")
}

func TestImportRespectsTheTargetAndCanBeRepeated(t *testing.T) {
	old := startReference(t, 1)
	from := connectSite(t, old)
	for _, name := range []string{"A", "B"} {
		stream := must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name}))(t)
		must(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c", MaxAckPending: 500}))(t)
		for range 200 {
			must(from.js.Publish(t.Context(), name, []byte(rand.Text())))(t)
		}
	}
	config := filepath.Join(t.TempDir(), "weir.conf")
	if err := os.WriteFile(config, []byte("max_payload: 2048\njetstream { limits { max_ack_pending: 100, duplicate_window: \"1m\" } }"), 0o600); err != nil {
		t.Fatal(err)
	}
	target := startServer(t, t.TempDir(), "-c", config)
	expectImport(t, old, target.url, 0, "A: 200 messages", "max_ack_pending 100", "duplicate_window is 1m0s")
	if err := connectSite(t, target.url).js.DeleteStream(t.Context(), "B"); err != nil {
		t.Fatal(err)
	}
	expectImport(t, old, target.url, 0, "A: was there already: 200 messages", "B: 200 messages", "2 of 2 streams")
	must(from.js.Publish(t.Context(), "A", nil))(t)
	expectImport(t, old, target.url, 1, "A: DIFFERS: the source has got 1 message (sequence 201)", "A: NOT COPIED", "1 of 2 streams")
}

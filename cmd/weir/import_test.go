//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// TestImportTakesStreamsOfTheReferenceServer copies a stream with a consumer, and a bucket.
func TestImportTakesStreamsOfTheReferenceServer(t *testing.T) {
	old := startReference(t, 1)
	nc, err := dial(old)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(patience))
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B", History: 5}); err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		if _, err := js.Publish(ctx, fmt.Sprintf("s.%d", i), []byte("text")); err != nil {
			t.Fatal(err)
		}
	}
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	for range must(consumer.Fetch(3))(t).Messages() {
	}
	target := startServer(t, t.TempDir())
	out, code := command(t, "import", "--from", old, "--to", target.url)
	if code != 0 || !strings.Contains(out, "S: 20 messages and 1 consumers, compared") || !strings.Contains(out, "2 of 2 streams") {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	out, code = command(t, "import", "--from", old, "--to", target.url, "--stream", "S")
	if code != 0 || !strings.Contains(out, "S: was there already") || !strings.Contains(out, "1 of 1 streams") {
		t.Fatalf("a stream that is there: exit code %d:\n%s", code, out)
	}
}

package check

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/weirtest"
)

// startProxy starts a proxy. It returns a function that connects an application to it, and one that ends the recording.
func startProxy(t *testing.T, c *weirtest.Cluster) (connect func() jetstream.JetStream, finish func() *Report) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan *Report, 1)
	go func() {
		done <- must(Record(ctx, Options{Servers: strings.Split(c.URL(), ","), Out: io.Discard}, listener))
	}()
	connect = func() jetstream.JetStream {
		nc := must(nats.Connect(listener.Addr().String(), nats.Timeout(time.Minute), nats.NoReconnect()))
		t.Cleanup(nc.Close)
		return must(jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute)))
	}
	return connect, func() *Report {
		stop()
		return <-done
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestProxyAcceptsLegitimateRemovals makes messages disappear and come again in ways that an application may ask for.
func TestProxyAcceptsLegitimateRemovals(t *testing.T) {
	connect, finish := startProxy(t, weirtest.Start(t))
	js, ctx := connect(), t.Context()
	for _, config := range []jetstream.StreamConfig{
		{Name: "A"}, {Name: "A", AllowDirect: true}, {Name: "B", MaxMsgs: 3}, {Name: "C", Retention: jetstream.WorkQueuePolicy},
		{Name: "D", SubjectTransform: &jetstream.SubjectTransformConfig{Source: "D", Destination: "other"}},
	} {
		_ = js.DeleteStream(ctx, config.Name) // Only the second A exists.
		stream := must(js.CreateStream(ctx, config))
		for i := range 5 {
			must(js.Publish(ctx, config.Name, make([]byte, i*50_000)))
		}
		for range 2 {
			job := must(must(stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker"})).Next())
			must(0, job.DoubleAck(ctx))
			must(0, stream.DeleteConsumer(ctx, "worker"))
		}
		subject := must(stream.GetMsg(ctx, 5)).Subject
		must(0, stream.DeleteMsg(ctx, 5))
		must(stream.GetLastMsgForSubject(ctx, subject))
		must(0, stream.Purge(ctx, jetstream.WithPurgeSequence(4)))
	}
	kv := must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "K"}))
	must(kv.Update(ctx, "a", []byte("2"), must(kv.Create(ctx, "a", []byte("1")))))
	must(0, kv.Purge(ctx, "a"))
	must(kv.Create(ctx, "a", nil))
	must(js.PublishMsg(ctx, &nats.Msg{Subject: "$KV.K.b", Header: nats.Header{"Nats-Rollup": {"all"}}}))
	report := finish()
	checkSavedCopy(t, report)
	if len(report.Violations) > 0 || report.Incomplete() || report.OK < 95 || !strings.Contains(report.String(), "because a proxy may not see") {
		t.Error(report)
	}
}

func TestProxyFindsWhatAPowerCutTakes(t *testing.T) {
	c, ctx := weirtest.Start(t, weirtest.LazySync(time.Hour)), t.Context()
	connect, finish := startProxy(t, c)
	must(must(connect().CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "K"})).Put(ctx, "a", nil))
	c.PowerCut()
	if _, err := must(connect().CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "K"})).Get(ctx, "a"); err == nil {
		t.Fatal("the key survived")
	}
	report := finish()
	checkSavedCopy(t, report)
	got := report.String()
	for _, want := range []string{"wrote key a of bucket K as message 1. The message was acknowledged, and it is gone.", "read key a of bucket K and saw nothing"} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q:\n%s", want, got)
		}
	}
}

// TestAcksThatAServicePassesOnAreNotLoss answers requests with the acknowledgements of a local stream and of one that is out of reach.
func TestAcksThatAServicePassesOnAreNotLoss(t *testing.T) {
	connect, finish := startProxy(t, weirtest.Start(t))
	js, ctx := connect(), t.Context()
	must(js.CreateStream(ctx, jetstream.StreamConfig{Name: "HERE"}))
	must(js.Conn().Subscribe("local", func(m *nats.Msg) { must(0, js.Conn().PublishRequest("HERE", m.Reply, []byte("changed"))) }))
	must(js.Conn().Subscribe("remote", func(m *nats.Msg) { must(0, m.Respond([]byte(`{"stream":"THERE","seq":1}`))) }))
	must(0, js.Conn().FlushTimeout(time.Minute))
	for _, subject := range []string{"local", "remote"} {
		must(connect().Publish(ctx, subject, nil))
	}
	report := finish()
	checkSavedCopy(t, report)
	if len(report.Violations) > 0 || !strings.Contains(report.String(), "Not checked: whether stream THERE has lost") {
		t.Error(report)
	}
}

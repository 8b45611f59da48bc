//go:build unix

package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// TestSmoke publishes, reads and consumes through every server. A busy machine can cause an election at any moment, so each step is
// idempotent and is repeated until it is answered. The answers have to be right the first time.
func TestSmoke(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			clients := startJetStream(t, servers)
			awaitAnswer(t, func(ctx context.Context) (jetstream.Stream, error) {
				return clients[0].CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: servers, Duplicates: time.Hour})
			})

			for i, js := range clients {
				name := fmt.Sprint("m", i)
				ack := awaitAnswer(t, func(ctx context.Context) (*jetstream.PubAck, error) {
					return js.Publish(ctx, "s."+name, []byte(name), jetstream.WithMsgID(name))
				})
				if ack.Sequence != uint64(i+1) {
					t.Fatalf("%s has the sequence %d", name, ack.Sequence)
				}

				other := clients[(i+1)%servers]
				stream := awaitAnswer(t, func(ctx context.Context) (jetstream.Stream, error) { return other.Stream(ctx, "S") })
				if n := stream.CachedInfo().State.Msgs; n != ack.Sequence {
					t.Fatalf("the next server shows %d messages after the ack of %s", n, name)
				}
				consumeOne(t, stream, name)
			}
		})
	}
}

// startJetStream starts one server, or a cluster whose servers join the first, and returns a client of each.
func startJetStream(t *testing.T, servers int) (clients []jetstream.JetStream) {
	route := ""
	for i := range servers {
		config := fmt.Sprintf("server_name: n%d, jetstream {}\n", i)
		if servers > 1 {
			config += fmt.Sprintf("cluster { name: C, %s, routes: [%s] }", anyPort, route)
		}
		s := startLeafServer(t, true, "%s", config)
		if servers > 1 && i == 0 {
			route = fmt.Sprintf(`"nats://127.0.0.1:%d"`, s.port("cluster"))
		}
		clients = append(clients, must(jetstream.New(s.client("")))(t))
	}
	return clients
}

// consumeOne takes and acknowledges the message with a name, through a consumer of its own.
func consumeOne(t *testing.T, stream jetstream.Stream, name string) {
	consumer := awaitAnswer(t, func(ctx context.Context) (jetstream.Consumer, error) {
		return stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name, FilterSubject: "s." + name, AckWait: time.Second})
	})
	m := awaitAnswer(t, func(ctx context.Context) (jetstream.Msg, error) { return consumer.Next(jetstream.FetchContext(ctx)) })
	if string(m.Data()) != name {
		t.Fatalf("the consumer of %s gets %q", name, m.Data())
	}

	awaitCondition(t, m.DoubleAck)
	if info := awaitAnswer(t, consumer.Info); info.NumAckPending != 0 || info.NumPending != 0 {
		t.Fatalf("after its ack the consumer of %s is %+v", name, info)
	}
}

func awaitAnswer[T any](t *testing.T, ask func(context.Context) (T, error)) (answer T) {
	t.Helper()
	awaitCondition(t, func(ctx context.Context) (err error) {
		answer, err = ask(ctx)
		return err
	})
	return answer
}

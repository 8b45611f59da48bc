package backup

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/admin/points"
	"weir/sim/weirtest"
)

// The function consume of nats.js asks again at once only after a timeout. After any other status it sleeps for half a minute.
func TestAWaitingWorkerGoesOnAfterAnUndo(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
				stream := must(s.js().CreateStream(s.ctx, jetstream.StreamConfig{Name: "S", Replicas: servers}))
				s.publishEach("S", "abc")
				received := make(chan string, servers)
				for server := range servers {
					name := fmt.Sprint("C", server)
					must(stream.CreateConsumer(s.ctx, jetstream.ConsumerConfig{Durable: name, DeliverPolicy: jetstream.DeliverNewPolicy}))
					nc := must(nats.Connect(s.URL(server), s.Options()...))
					defer nc.Close()
					pullOneMessage(t, nc, name, received)
				}
				s.saveAndPurge(r, "S")

				check(s.undo(r, nil, "S"))
				s.publishEach("S", "d")
				for range servers {
					select {
					case got := <-received:
						if got != "d" {
							t.Errorf("a worker has got %q, want the new message", got)
						}
					case <-time.After(5 * time.Second):
						t.Fatal("a worker sleeps")
					}
				}
			}, weirtest.Servers(servers))
		})
	}
}

// pullOneMessage pulls from a consumer of the stream S until it has a message, and treats statuses as nats.js does.
func pullOneMessage(t *testing.T, nc *nats.Conn, consumer string, received chan<- string) {
	inbox := nats.NewInbox()
	pull := func() {
		check(nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S."+consumer, inbox, []byte(`{"batch":1,"expires":30000000000,"idle_heartbeat":15000000000}`)))
	}
	must(nc.Subscribe(inbox, func(m *nats.Msg) {
		switch status := m.Header.Get("Status"); status {
		case "":
			received <- string(m.Data)
		case "408":
			pull()
		case "100":
		default:
			t.Errorf("consumer %s: a request has ended with %s %s", consumer, status, m.Header.Get("Description"))
		}
	}))
	pull()
	check(nc.Flush())
}

package remotes

import (
	"context"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"weir/node/config"
	"weir/node/event"
	"weir/node/internal/step"
)

func TestDialingEndsWithTheStop(t *testing.T) {
	// ending is how a link ends, and the phase that the server has reached a moment later.
	type ending struct {
		replaced bool
		phase    step.Phase
	}
	shutdown := ending{phase: step.ShuttingDown}
	hub := Remote{Config: config.LeafRemote{URLs: []config.LeafURL{{Address: greetingHub(t)}}, InfoTimeoutNanos: int64(time.Minute)}, Reconnect: 1}

	for name, links := range map[string][]ending{
		"a serving server takes its link back":  {{replaced: true}, shutdown},
		"a lame duck repairs a broken link":     {{phase: step.LameDuck}, shutdown},
		"a lame duck yields to its replacement": {{replaced: true, phase: step.LameDuck}},
		"an earlier replacement is forgotten":   {{replaced: true}, {phase: step.LameDuck}, shutdown},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		phase, dialed := step.Serving, 0
		serve := func(_ context.Context, link *Link) {
			defer link.TCP.Close()
			end := shutdown
			if dialed < len(links) {
				end = links[dialed]
			}
			dialed++
			link.Feedback(&event.LeafOrder{Replaced: end.replaced})
			phase = end.phase
		}

		set := NewSet(serve, func() step.Phase { return phase }, slog.New(slog.DiscardHandler))
		set.run(ctx, newDialer(&hub, cancel))
		cancel()
		if dialed != len(links) {
			t.Errorf("%s: dialed %d times, want %d", name, dialed, len(links))
		}
	}
}

// greetingHub returns the address of a listener that sends an INFO to each connection.
func greetingHub(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			io.WriteString(conn, `INFO {"server_id":"hub","client_id":1,"leafnode_urls":["127.0.0.1:1"]}`+"\r\n")
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

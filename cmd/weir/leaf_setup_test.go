//go:build unix

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/spec/natsserver"
)

// leafServer is a process of Weir or of the reference server.
type leafServer struct {
	t               *testing.T
	url, http, file string
	weir            *server // nil for the reference server
	stop            func()
	log             func() string
}

// startLeafServer starts a server with a formatted configuration.
func startLeafServer(t *testing.T, weir bool, format string, args ...any) *leafServer {
	t.Helper()
	s, text := &leafServer{t: t, file: filepath.Join(t.TempDir(), "a.conf")}, fmt.Sprintf(format, args...)
	noError(t, os.WriteFile(s.file, []byte(text), 0o600))
	if weir {
		s.weir = startServer(t, t.TempDir(), "-c", s.file, fmt.Sprint("-js=", strings.Contains(text, "jetstream")))
		s.url, s.http, s.stop = s.weir.url, s.weir.http, func() { s.weir.end(syscall.SIGKILL) }
		s.log = func() string { return s.weir.log.String() }
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(s.weir.log)
			}
		})
		return s
	}
	logFile := s.file + ".log"
	r := natsserver.Start(t, natsserver.Options{File: s.file, StoreDir: t.TempDir(), Monitor: true, LogFile: logFile})
	s.url, s.http, s.stop = r.URL(), r.MonitorURL(), func() { noError(t, r.Stop()) }
	s.log = func() string { return content(t, logFile) }
	return s
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inAllPairs runs a test for each combination of hub and spoke. The pair of reference servers validates the expectations.
func inAllPairs(t *testing.T, test func(t *testing.T, weirHub, weirSpoke bool)) {
	for i, name := range []string{"nats+nats", "nats+weir", "weir+nats", "weir+weir"} {
		t.Run(name, func(t *testing.T) { test(t, i&2 != 0, i&1 != 0) })
	}
}

// port returns the port that /varz shows for "leaf", "cluster", "gateway" or "websocket".
func (s *leafServer) port(section string) int {
	var varz map[string]any
	noError(s.t, json.Unmarshal([]byte(get(s.t, s.http+"/varz")), &varz))
	fields := varz[section].(map[string]any)
	return int(cmp.Or(fields["port"], fields["cluster_port"]).(float64))
}

// awaitCondition waits for a condition that servers reach on their own.
func awaitCondition(t *testing.T, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	noError(t, testbed.Retry(ctx, check))
}

// leafLink is a connection that /leafz lists.
type leafLink struct {
	ID          uint64   `json:"id"`
	IsSpoke     bool     `json:"is_spoke"`
	Subs        []string `json:"subscriptions_list"`
	Compression string   `json:"compression"`
	Websocket   bool     `json:"websocket"`
}

// links waits until /leafz lists n connections, and returns them.
func (s *leafServer) links(n int) []leafLink {
	s.t.Helper()
	var leafz struct{ Leafs []leafLink }
	awaitCondition(s.t, func(context.Context) error {
		leafz.Leafs = nil
		if noError(s.t, json.Unmarshal([]byte(get(s.t, s.http+"/leafz?subs=1")), &leafz)); len(leafz.Leafs) != n {
			return fmt.Errorf("%d leaf connections, want %d", len(leafz.Leafs), n)
		}
		return nil
	})
	return leafz.Leafs
}

// client connects as a user whose password is its name, or without credentials.
func (s *leafServer) client(user string) *nats.Conn {
	nc := must(nats.Connect(s.url, nats.UserInfo(user, user), nats.NoReconnect(), nats.Timeout(patience)))(s.t)
	s.t.Cleanup(nc.Close)
	return nc
}

// barrier returns when the earlier subscriptions and messages of each client have reached all the others.
func barrier(t *testing.T, clients ...*nats.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range 2 { // the first round may overtake the initial interest of a new connection, which has no order
		for _, to := range clients {
			for _, from := range clients {
				sub := must(to.SubscribeSync(nats.NewInbox()))(t)
				for n := 0; n == 0; n, _, _ = sub.Pending() {
					noError(t, errors.Join(from.Publish(sub.Subject, nil), from.FlushWithContext(ctx), to.FlushWithContext(ctx)))
				}
				noError(t, sub.Unsubscribe())
			}
		}
	}
}

// drainSubjects returns the subjects of the messages that wait in a subscription.
func drainSubjects(t *testing.T, sub *nats.Subscription) (subjects []string) {
	for n, _, _ := sub.Pending(); n > 0; n-- {
		subjects = append(subjects, must(sub.NextMsg(patience))(t).Subject)
	}
	return subjects
}

// exchange sends a large message in each direction.
func exchange(t *testing.T, a, b *nats.Conn) {
	t.Helper()
	name, payload := nats.NewInbox(), bytes.Repeat([]byte("leaf node "), 30_000)
	must(b.Subscribe(name, func(m *nats.Msg) { _ = m.Respond(m.Data) }))(t)
	barrier(t, a, b)
	if answer := must(a.Request(name, payload, patience))(t); !bytes.Equal(answer.Data, payload) {
		t.Errorf("the echo of %d bytes has %d, or other ones", len(payload), len(answer.Data))
	}
}

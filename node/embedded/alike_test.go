package embedded

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestWithoutASystemAccountOnlyClientsSubscribe(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		nc := s.start("no_system_account: true").connect()
		must(nc.SubscribeSync("a"))
		must(nc.SubscribeSync("b"))
		s.shows(map[string]any{
			"/varz subscriptions": 2, "/subsz num_subscriptions": 2, "/subsz num_inserts": 2, "/subsz?subs=1 total": 2,
			"/subsz?acc=$G num_subscriptions": 2, "/accountz accounts": []string{"$G"},
		})
	})
}

func TestRoutesWithoutAPortLeaveAServerWithoutJetStreamAlone(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		s.start(`jetstream: false, cluster { name: C, routes: ["nats://127.0.0.1:1"] }`)
		s.shows(map[string]any{"/varz remotes": 0, "/healthz status": "ok"})
		if s.weir != nil && !strings.Contains(fmt.Sprint(s.weir.warnings), "routes but no port") {
			t.Errorf("notices: %v", s.weir.warnings)
		}
	})
}

func TestRoutesWithoutAPortAreRefusedWithJetStream(t *testing.T) {
	_, err := Start(t.Context(), Options{StoreDir: t.TempDir(), Config: `cluster { name: C, routes: ["nats://127.0.0.1:1"] }`})
	if !strings.Contains(fmt.Sprint(err), `routes but no port; to join the cluster, set "listen"`) {
		t.Errorf("the error is %v", err)
	}

	turnedOff := `cluster { name: C, listen: "127.0.0.1:0", routes: ["nats://127.0.0.1:0"] }`
	if _, _, err := Check(Options{StoreDir: t.TempDir(), Config: turnedOff}); err != nil {
		t.Errorf("a route that names no server is refused: %v", err)
	}
}

func TestStorageLimitsMayBeTheLargestNumber(t *testing.T) {
	besideReference(t, func(t *testing.T, s *testServer) {
		js := s.start(`
			jetstream { store_dir: "@DIR@", max_file: 9223372036854775807, max_mem: 9223372036854775807 }
			accounts { A { jetstream { max_file: 9223372036854775807 }, users [{user: a, password: a}] } }
			no_auth_user: a
		`).jetStream()

		must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", MaxBytes: 5e18}))
		must(js.Publish(t.Context(), "S", []byte("x")))
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T", MaxBytes: 5e18}); err == nil {
			t.Error("the reservations together exceed the limit, and are accepted")
		}
	})
}

func TestTraceReportsAreCompressedOnRequest(t *testing.T) {
	decoders := map[string]func(io.Reader) io.Reader{
		"gzip":   func(r io.Reader) io.Reader { return must(gzip.NewReader(r)) },
		"snappy": func(r io.Reader) io.Reader { return s2.NewReader(r) },
	}
	besideReference(t, func(t *testing.T, s *testServer) {
		nc := s.start("").connect()
		reports := must(nc.SubscribeSync("reports"))
		for accepted, want := range map[string]string{"": "", "GZIP": "gzip", "br, gzip": "gzip", "gzip, snappy": "snappy", "s2": "snappy", "br": "identity"} {
			m := &nats.Msg{Subject: "traced", Header: nats.Header{"Nats-Trace-Dest": {"reports"}}}
			if accepted != "" {
				m.Header.Set("Accept-Encoding", accepted)
			}
			must(0, nc.PublishMsg(m))

			got := must(reports.NextMsg(patience))
			if encoding := got.Header.Get("Content-Encoding"); encoding != want {
				t.Fatalf("accepting %q: the encoding is %q, want %q", accepted, encoding, want)
			}
			var body io.Reader = bytes.NewReader(got.Data)
			if decode := decoders[want]; decode != nil {
				body = decode(body)
			}
			var report struct{ Events []struct{ Subj string } }
			if err := json.Unmarshal(must(io.ReadAll(body)), &report); err != nil || len(report.Events) != 1 || report.Events[0].Subj != "traced" {
				t.Errorf("accepting %q: %+v, %v", accepted, report, err)
			}
		}
	})
}

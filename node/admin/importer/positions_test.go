package importer

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/spec/natsserver"
)

// The origins are real, and the infos are those of a server before 2.15.
func TestPositionThatTheServerDoesNotReport(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := natsserver.Start(t, natsserver.Options{JetStream: true, StoreDir: t.TempDir()})
	nc, err := nats.Connect(server.URL(), nats.Timeout(requestTimeout))
	check(nc, err)
	defer nc.Close()
	js, err := nc.JetStream(nats.MaxWait(requestTimeout))
	check(js, err)

	for name, retention := range map[string]nats.RetentionPolicy{"LOG": nats.LimitsPolicy, "QUEUE": nats.WorkQueuePolicy} {
		check(js.AddStream(&nats.StreamConfig{Name: name, Retention: retention}))
		for range 3 {
			check(js.Publish(name, nil))
		}
	}
	check(js.AddStream(&nats.StreamConfig{Name: "COPY", MaxMsgs: 2, Discard: nats.DiscardNew, Sources: []*nats.StreamSource{{Name: "LOG"}}}))
	copies, err := js.SubscribeSync("", nats.BindStream("COPY"))
	check(copies, err)
	for range 2 {
		check(copies.NextMsg(requestTimeout))
	}
	filled, err := api{nc: nc}.info(t.Context(), "COPY")
	check(filled, err)
	check(js.Publish("QUEUE", nil))

	for name, test := range map[string]struct {
		source          jsapi.StreamSource
		lag, held, want uint64
		fails, warns    bool
	}{
		"drained":                     {source: jsapi.StreamSource{Name: "LOG"}, want: 3},
		"full":                        {source: jsapi.StreamSource{Name: "LOG"}, held: 2, want: 2},
		"filled by another source":    {source: jsapi.StreamSource{Name: "QUEUE"}, held: 2},
		"behind":                      {source: jsapi.StreamSource{Name: "LOG"}, lag: 1, fails: true},
		"behind a queue":              {source: jsapi.StreamSource{Name: "QUEUE"}, lag: 1, warns: true},
		"with a later start":          {source: jsapi.StreamSource{Name: "LOG", OptStartSeq: 4}, lag: 1, warns: true},
		"origin that cannot be asked": {source: jsapi.StreamSource{Name: "LOG", External: &jsapi.ExternalStream{APIPrefix: "other"}}, warns: true},
	} {
		info := &streamInfo{StreamInfo: jsapi.StreamInfo{
			Config:  jsapi.StreamConfig{MaxMsgs: 2, Discard: jsapi.DiscardNew, Sources: []*jsapi.StreamSource{&test.source}},
			State:   jsapi.StreamState{Msgs: test.held, LastSeq: 2, LastTime: filled.State.LastTime},
			Sources: []*jsapi.StreamSourceInfo{{Name: test.source.Name, External: test.source.External, Lag: test.lag}},
		}}

		var out strings.Builder
		var state archive.State
		problems := (&Options{From: nc, Out: &out}).migration("COPY").addPositions(t.Context(), &state, info)
		got := state.SourceSeqs[test.source.IndexName()]
		if got != test.want || len(problems) > 0 != test.fails || strings.Contains(out.String(), "WARNING") != test.warns {
			t.Errorf("%s: position %d, problems %q, output %q", name, got, problems, &out)
		}
	}
}

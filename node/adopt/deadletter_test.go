package adopt

import (
	"io"
	"testing"

	"weir/disk/memfs"
	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/jsapi"
)

func TestOverdueLastDeliveryIsReportedByARestore(t *testing.T) {
	o := new(fixture).options(memfs.New(memfs.Options{}))
	s := must(startServer(o, DataDir, []string{"$G"}))
	must(0, s.connect("$G"))
	var letters struct{ State jsapi.StreamState }
	must(0, s.request("$JS.API.STREAM.CREATE.DEAD", []byte(`{"name":"DEAD","subjects":["$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>"]}`), &letters))

	anHourAgo := o.Now - 3600e9
	state := archive.State{StreamState: jsapi.StreamState{Msgs: 1, FirstSeq: 1, LastSeq: 1, Consumers: 1}, Time: o.Now}
	plain := archive.AppendConsumer(state.Append(nil), &archive.Consumer{
		Name: "W", Config: &jsapi.ConsumerConfig{Durable: "W", AckPolicy: jsapi.AckExplicit, MaxDeliver: 1},
		Progress: consumer.Progress{
			Delivered: consumer.Position{Consumer: 1, Stream: 1},
			Pending:   []consumer.Outstanding{{Seq: 1, ConsumerSeq: 1, Time: anHourAgo, Deliveries: 1}},
		},
	}, o.Now)
	plain = archive.AppendEnd(archive.AppendMessage(plain, &archive.Message{Seq: 1, Time: anHourAgo, Subject: []byte("JOBS")}))
	must(s.restore(&jsapi.StreamConfig{Name: "JOBS", Storage: jsapi.FileStorage}, nil, func(w io.Writer) error {
		_, err := w.Write(archive.AppendFrames(archive.AppendFrameStart(nil), plain))
		return err
	}))

	must(0, s.runUntil(func() bool { return len(s.ops) == 0 && s.now.Mono > 3e9 })) // beyond the first ping
	must(0, s.request("$JS.API.STREAM.INFO.DEAD", nil, &letters))
	if letters.State.Msgs != 1 {
		t.Errorf("got %d dead letters, want 1", letters.State.Msgs)
	}
}

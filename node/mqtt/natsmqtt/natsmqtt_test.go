package natsmqtt

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"weir/model/archive"
	"weir/model/consumer"
)

// streamOf returns a stream with messages given as subject, header field and payload.
func streamOf(messages ...[3]string) Stream {
	return Stream{Messages: func(yield func(*archive.Message, error) bool) {
		for i, m := range messages {
			hdr := "NATS/1.0\r\n" + m[1] + "\r\n\r\n"
			if !yield(&archive.Message{Seq: uint64(i + 1), Subject: []byte(m[0]), Header: []byte(hdr), Payload: []byte(m[2])}, nil) {
				return
			}
		}
	}}
}

func TestArchiveHoldsWhatIsRetainedOrOwed(t *testing.T) {
	queued := streamOf(
		[3]string{"$MQTT.msgs.a", "Nmqtt-Pub:1", "pending"},
		[3]string{"$MQTT.msgs.a", "Nmqtt-Pub:1", "acknowledged"},
		[3]string{"$MQTT.msgs.$a", "Nmqtt-Pub:1", "hidden"},
		[3]string{"$MQTT.msgs.a", "Nmqtt-Pub:7", "malformed"},
		[3]string{"$MQTT.msgs.a", "Nmqtt-Pub:2", "new"},
	)
	queued.Consumers = []archive.Consumer{
		{Name: "C", Progress: consumer.Progress{Delivered: consumer.Position{Stream: 2}, Pending: []consumer.Outstanding{{Seq: 1}}}},
	}
	streams := map[string]Stream{
		queueStream: queued,
		sessionStream: streamOf(
			[3]string{"s", "", `{"id":"replaced"}`},
			[3]string{"s", "", `{"id":"replaced","clean":true}`},
			[3]string{"t", "", `{"id":"d","subs":{"*":1,"in..valid":1,"expired":1},"cons":{"*":{"durable_name":"C"}}}`},
			[3]string{"u", "", `[`},
		),
		retainedStream: streamOf(
			[3]string{"$MQTT.rmsgs", "", `{"subject":"of.2-9","msg":"eA==","flags":3}`},
			[3]string{"$MQTT.rmsgs.cleared", "Nmqtt-RFlags:1", "x"},
			[3]string{"$MQTT.rmsgs.json", "", `{"msg":"eQ==","flags":1}`},
			[3]string{"$MQTT.rmsgs.cleared", "Nmqtt-RFlags:-1", ""},
			[3]string{"$MQTT.rmsgs.header", "Nmqtt-RFlags:5", "z"},
		),
	}
	c, err := Convert(streams, 1)
	if err != nil || c.Sessions != 1 || c.Queued != 2 || c.Retained != 3 || len(c.Notes) != 4 {
		t.Fatalf("got %+v, %v", c, err)
	}

	var packed bytes.Buffer
	if err := c.WriteArchive(&packed); err != nil {
		t.Fatal(err)
	}
	var reader archive.Reader
	reader.Feed(packed.Bytes())
	batch, err := reader.Read()
	var got []string
	for _, m := range batch.Messages {
		got = append(got, fmt.Sprintf("%s=%s", bytes.TrimPrefix(m.Subject, []byte("$MQTT.weir.")), m.Payload))
	}
	if want := []string{"of.2-9=x", "json=y", "header=z", "a=pending", "a=new"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}

	delete(streams, queueStream)
	if c.WriteArchive(io.Discard) == nil {
		t.Error("an archive is completed without messages that its queues have")
	}
}

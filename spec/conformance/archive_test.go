package conformance

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
)

// on has the helpers of this package talk to another connection.
func on(nc *nats.Conn, do func()) {
	before := conn
	conn = nc
	defer func() { conn = before }()
	do()
}

// backUp returns the archive of a stream.
func backUp(t *testing.T, nc *nats.Conn, name string) (data []byte) {
	t.Helper()
	sub, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	on(nc, func() {
		mustCall(t, "STREAM.SNAPSHOT."+name, jsapi.SnapshotRequest{DeliverSubject: sub.Subject, ChunkSize: 4096, WindowSize: 8192}, nil)
	})
	for {
		m, err := sub.NextMsg(requestTimeout)
		if err != nil {
			t.Fatal(err)
		}
		if len(m.Data) == 0 {
			if status := m.Header.Get("Status"); status != "204" && status != "" {
				t.Fatalf("the backup ends with %s %s", status, m.Header.Get("Description"))
			}
			return data
		}
		data = append(data, m.Data...)
		if m.Reply != "" {
			if err := m.Respond(nil); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// bringBack restores a stream from its archive and returns the error of the server, nil when there is none.
func bringBack(t *testing.T, nc *nats.Conn, config *jsapi.StreamConfig, data []byte) (refused *jsapi.Error) {
	t.Helper()
	var begun jsapi.RestoreResponse
	on(nc, func() {
		refused = call(t, "STREAM.RESTORE."+config.Name, jsapi.RestoreRequest{Config: *config}, &begun)
	})
	for refused == nil {
		n := min(len(data), 5000)
		answer, err := nc.Request(begun.DeliverSubject, data[:n], requestTimeout)
		if err != nil {
			t.Fatal(err)
		}
		if data = data[n:]; len(answer.Data) == 0 {
			continue
		}
		var end struct {
			Type  string       `json:"type"`
			Error *jsapi.Error `json:"error"`
		}
		if err := json.Unmarshal(answer.Data, &end); err != nil || end.Type != jsapi.TypeStreamCreate {
			t.Fatalf("the restore ends with %s: %v", answer.Data, err)
		}
		return end.Error
	}
	return refused
}

// held returns a stream and its consumers as clients see them.
func held(t *testing.T, nc *nats.Conn, name string) map[string]any {
	t.Helper()
	all := map[string]any{}
	on(nc, func() {
		var info struct {
			State map[string]any `json:"state"`
		}
		mustCall(t, "STREAM.INFO."+name, map[string]any{"deleted_details": true}, &info)
		all["state"] = info.State
		for seq := 1; seq <= 60; seq++ {
			var got map[string]any
			if call(t, "STREAM.MSG.GET."+name, map[string]any{"seq": seq}, &got) == nil {
				all[fmt.Sprint("message ", seq)] = got["message"]
			}
		}
		for _, consumer := range []string{"acks", "filtered"} {
			var got map[string]any
			mustCall(t, "CONSUMER.INFO."+name+"."+consumer, nil, &got)
			for _, field := range []string{"delivered", "ack_floor", "num_ack_pending", "num_redelivered", "num_pending"} {
				if pair, ok := got[field].(map[string]any); ok {
					delete(pair, "last_active")
				}
				all[consumer+" "+field] = got[field]
			}
		}
	})
	return all
}

// TestArchivesAreExchanged takes a backup of the target, restores it in the reference server, and the way back.
func TestArchivesAreExchanged(t *testing.T) {
	for _, retention := range []string{"limits", "workqueue", "interest"} {
		name := "ARCHIVED_" + retention
		config := createStream(t, map[string]any{
			"name": name, "subjects": []string{name + ".>"}, "retention": retention, "storage": "file", "first_seq": 7,
		})
		consumers := map[string]string{"acks": name + ".a.>", "filtered": name + ".b.>"}
		for consumer, filter := range consumers { // order-free: each by itself
			mustCall(t, "CONSUMER.CREATE."+name+"."+consumer+"."+filter, map[string]any{"stream_name": name, "config": map[string]any{
				"name": consumer, "durable_name": consumer, "ack_policy": "explicit", "filter_subject": filter, "ack_wait": int64(600e9),
			}}, nil)
		}
		for i := range 40 {
			m := nats.NewMsg(fmt.Sprintf("%s.%c.%d", name, 'a'+i%2, i))
			m.Header.Set("Number", fmt.Sprint(i))
			m.Data = make([]byte, i*100)
			if _, err := conn.RequestMsg(m, requestTimeout); err != nil {
				t.Fatal(err)
			}
		}
		inbox := nats.NewInbox()
		sub, err := conn.SubscribeSync(inbox)
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+name+".acks", inbox, []byte(`{"batch":6}`)); err != nil {
			t.Fatal(err)
		}
		for i := range 6 {
			m, err := sub.NextMsg(requestTimeout)
			if err != nil {
				t.Fatal(err)
			}
			if i%2 == 1 {
				if _, err := conn.Request(m.Reply, []byte("+ACK"), requestTimeout); err != nil {
					t.Fatal(err)
				}
			}
		}
		mustCall(t, "STREAM.MSG.DELETE."+name, map[string]any{"seq": 20}, nil)
		want := held(t, conn, name)
		from := conn
		var data []byte
		for _, to := range []*nats.Conn{reference, conn} {
			data = backUp(t, from, name)
			on(from, func() { mustCall(t, "STREAM.DELETE."+name, nil, nil) })
			if refused := bringBack(t, to, config, data); refused != nil {
				t.Fatalf("%s: %v", retention, refused)
			}
			if diff := cmp.Diff(want, held(t, to, name)); diff != "" {
				t.Fatalf("%s: the restored stream differs (-before +after):\n%s", retention, diff)
			}
			from = to
		}
		mustCall(t, "STREAM.DELETE."+name, nil, nil)
		for _, to := range []*nats.Conn{reference, conn} { // last, as the reference server takes its time to remove the half
			if refused := bringBack(t, to, config, data[:len(data)/2]); refused == nil || !jsapi.CodeStreamRestore.Is(refused) {
				t.Fatalf("%s: half an archive is answered with %v", retention, refused)
			}
			on(to, func() { _ = call(t, "STREAM.DELETE."+name, nil, nil) })
		}
	}
}

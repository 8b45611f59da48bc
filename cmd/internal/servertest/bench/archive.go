//go:build unix

package bench

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/archive/upload"
	"weir/model/jsapi"
)

const (
	archivedSize = 1000 // bytes of a message
	chunkBytes   = 512 << 10
)

// api makes a request of the API.
func (t *trial) api(nc *nats.Conn, subject string, request, out any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	answer, err := nc.RequestWithContext(t.ctx, "$JS.API."+subject, body)
	if err != nil {
		return err
	}
	return upload.Decode(answer.Data, out)
}

// driveArchive backs a stream up into a file and restores it from there.
func driveArchive(t *trial) (sample, error) {
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}})
	if err != nil {
		return nil, err
	}
	w := &window{js: js, payload: make([]byte, archivedSize)}
	for i := range w.payload {
		w.payload[i] = byte(i*i>>3 ^ i) // archives are compressed
	}
	for range t.Stored {
		if err := w.publish(subject); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(t.dir, "archive"))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var begun struct {
		Config json.RawMessage `json:"config"`
		State  json.RawMessage `json:"state"`
	}
	nc := js.Conn()
	speed := func(name string, do func() error) (figure, error) {
		begin := time.Now()
		err := do()
		return figure{work: name, unit: "MB/s", value: float64(t.Stored) * archivedSize / 1e6 / time.Since(begin).Seconds()}, err
	}
	backup, err := speed(backupRow, func() error {
		sub, err := nc.SubscribeSync(nats.NewInbox())
		if err != nil {
			return err
		}
		defer func() { _ = sub.Unsubscribe() }()
		request := jsapi.SnapshotRequest{DeliverSubject: sub.Subject, ChunkSize: chunkBytes}
		if err := t.api(nc, "STREAM.SNAPSHOT."+streamName, request, &begun); err != nil {
			return err
		}
		return t.receive(sub, file)
	})
	if err != nil {
		return nil, err
	}
	if err := js.DeleteStream(t.ctx, streamName); err != nil {
		return nil, err
	}
	restore, err := speed(restoreRow, func() error { return t.restoreFrom(nc, file, begun.Config, begun.State) })
	if err != nil {
		return nil, err
	}
	return sample{backup, restore}, t.holds(js, streamName, uint64(t.Stored))
}

// receive writes the chunks of a backup to a file.
func (t *trial) receive(sub *nats.Subscription, file io.Writer) error {
	out := bufio.NewWriterSize(file, chunkBytes)
	for {
		m, err := sub.NextMsgWithContext(t.ctx)
		if err != nil {
			return err
		}
		if len(m.Data) == 0 {
			return out.Flush()
		}
		if _, err := out.Write(m.Data); err != nil {
			return err
		}
		if m.Reply != "" {
			if err := m.Respond(nil); err != nil {
				return err
			}
		}
	}
}

// restoreFrom sends an archive back.
func (t *trial) restoreFrom(nc *nats.Conn, file io.ReadSeeker, config, state json.RawMessage) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	var begun jsapi.RestoreResponse
	if err := t.api(nc, "STREAM.RESTORE."+streamName, map[string]any{"config": config, "state": state}, &begun); err != nil {
		return err
	}

	request := func(subject string, chunk []byte) ([]byte, error) {
		answer, err := nc.RequestWithContext(t.ctx, subject, chunk)
		if err != nil {
			return nil, err
		}
		return answer.Data, nil
	}
	to := upload.Transfer{Subject: begun.DeliverSubject, ChunkBytes: chunkBytes}
	return to.SendAll(request, func(w io.Writer) error {
		_, err := io.Copy(w, file)
		return err
	})
}

package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/jsapi"
)

// The largest chunk, and the limit on data in flight from a server.
const (
	chunkBytes  = 512 << 10
	windowBytes = 4 << 20
)

// downloadChunkBytes is small, because a leaf link drops what exceeds the max_payload of a server that the client cannot ask.
const downloadChunkBytes = 64 << 10

// backup reads the archive of a stream as it arrives.
type backup struct {
	answer    struct{ Config json.RawMessage }
	state     *archive.State
	consumers []archive.Consumer

	sub      *nats.Subscription
	reader   archive.Reader
	messages []archive.Message // decoded, and not yet returned
	more     bool              // the reader can go on without another chunk
	ended    bool              // the last chunk has come
}

// backup asks for the archive of a stream, and reads it up to the messages. The caller closes it.
func (a api) backup(ctx context.Context, stream string, withConsumers bool) (*backup, error) {
	return a.snapshot(ctx, stream, archive.SnapshotRequest{SnapshotRequest: jsapi.SnapshotRequest{NoConsumers: !withConsumers}})
}

// snapshot is backup for any request. It fills in the subject and the sizes.
func (a api) snapshot(ctx context.Context, stream string, request archive.SnapshotRequest) (*backup, error) {
	sub, err := a.nc.SubscribeSync(a.nc.NewInbox())
	if err != nil {
		return nil, err
	}
	b := &backup{sub: sub}
	request.DeliverSubject, request.WindowSize = sub.Subject, windowBytes
	request.ChunkSize = int(min(downloadChunkBytes, a.nc.MaxPayload()))
	err = sub.SetPendingLimits(-1, 2*windowBytes)
	if err == nil {
		err = a.call(ctx, "STREAM.SNAPSHOT."+stream, request, &b.answer)
	}
	for err == nil && (b.state == nil || len(b.consumers) < b.state.Consumers) {
		err = b.read(ctx)
	}
	if err == nil {
		return b, nil
	}
	b.close()
	if b.state == nil && errors.Is(err, archive.ErrMalformed) {
		return nil, fmt.Errorf("backup: %w; either a server on the way has a max_payload below %d, or the source is a nats-server before 2.15, "+
			"whose archives are not taken: bring it to that version first", err, request.ChunkSize)
	}
	return nil, fmt.Errorf("backup: %w", err)
}

func (b *backup) close() { _ = b.sub.Unsubscribe() } // it fails only without a connection

// next returns the next message, which is valid until the next call, or nil at the end.
func (b *backup) next(ctx context.Context) (*archive.Message, error) {
	for len(b.messages) == 0 {
		if b.ended {
			return nil, nil
		}
		if err := b.read(ctx); err != nil {
			return nil, fmt.Errorf("backup: %w", err)
		}
	}
	m := &b.messages[0]
	b.messages = b.messages[1:]
	return m, nil
}

// read decodes some more of the archive.
func (b *backup) read(ctx context.Context) error {
	if !b.more {
		chunk, err := b.receive(ctx)
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			b.ended = true
			return b.reader.Complete()
		}
		b.reader.Feed(chunk)
	}
	batch, err := b.reader.Read()
	if batch.State != nil {
		b.state = batch.State
	}
	b.consumers = append(b.consumers, batch.Consumers...)
	b.messages = batch.Messages
	b.more = batch.More
	return err
}

// receive returns the next chunk, which is empty at the end.
func (b *backup) receive(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := b.sub.NextMsgWithContext(ctx)
	if err != nil {
		return nil, err
	}
	if status := m.Header.Get("Status"); status != "" && status != "204" {
		return nil, fmt.Errorf("%s %s", status, m.Header.Get("Description"))
	}
	if m.Reply != "" {
		err = m.Respond(nil)
	}
	return m.Data, err
}

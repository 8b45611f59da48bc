package importer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/connect"
)

// The files that the nats tool writes for the backup of a stream.
const (
	InfoFile    = "backup.json"
	ArchiveFile = "stream.arc.s2"
)

// Client offers the two halves of a copy, snapshot and restore, to commands that keep the archive in between.
type Client struct {
	api         api
	replaceLost bool
}

// NewClient returns a client for the account of a connection.
func NewClient(c *connect.Conn) Client { return Client{api: api{nc: c.Conn, prefix: c.Prefix}} }

// ReplacingLost returns a client whose restores set jsapi.RestoreRequest.ReplaceLost.
func (c Client) ReplacingLost() Client { return Client{api: c.api, replaceLost: true} }

// denialCheckInterval is how often UntilDenied looks at the connection's last error.
const denialCheckInterval = 10 * time.Millisecond

// UntilDenied returns a context that ends at the connection's next permissions violation, with that error as its cause. A server does not
// answer a request that it denies, so the request would otherwise wait for its timeout. The caller defers stop.
func (c Client) UntilDenied(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	earlier := c.api.nc.LastError()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(denialCheckInterval):
			}
			if err := c.api.nc.LastError(); errors.Is(err, nats.ErrPermissionViolation) && !errors.Is(err, earlier) {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Call makes a request such as "STREAM.NAMES", and decodes the answer into out.
func (c Client) Call(ctx context.Context, subject string, request, out any) error {
	return c.api.call(ctx, subject, request, out)
}

// Refused reports whether err is an error of the API with the code.
func Refused(err error, code jsapi.Code) bool { return refused(err, code) }

// Snapshot is the archive of a stream as it arrives.
type Snapshot struct {
	// Config is the configuration as the server wrote it.
	Config    json.RawMessage
	State     *archive.State
	Consumers []archive.Consumer

	from *backup
}

// Snapshot asks for an archive, and reads it up to the messages. since may be nil. The caller closes it.
func (c Client) Snapshot(ctx context.Context, stream string, since *archive.Since) (*Snapshot, error) {
	return c.snapshot(ctx, stream, archive.SnapshotRequest{Since: since})
}

// SnapshotAt is Snapshot for the stream as it was at a moment of its account.
func (c Client) SnapshotAt(ctx context.Context, stream string, since *archive.Since, moment string) (*Snapshot, error) {
	return c.snapshot(ctx, stream, archive.SnapshotRequest{Since: since, Moment: &archive.Moment{ID: moment}})
}

func (c Client) snapshot(ctx context.Context, stream string, request archive.SnapshotRequest) (*Snapshot, error) {
	from, err := c.api.snapshot(ctx, stream, request)
	if err != nil {
		return nil, err
	}
	return &Snapshot{Config: from.answer.Config, State: from.state, Consumers: from.consumers, from: from}, nil
}

// Next returns the next message, which is valid until the next call, or nil at the end.
func (s *Snapshot) Next(ctx context.Context) (*archive.Message, error) { return s.from.next(ctx) }

// Close ends the transfer.
func (s *Snapshot) Close() { s.from.close() }

// Upload is a restore in progress.
type Upload struct{ to *restore }

// Restore begins to restore a stream. replicas is 0 for those of the configuration. Settings that it gives up are reported to out. The
// caller defers Abort.
func (c Client) Restore(
	ctx context.Context, name string, config map[string]json.RawMessage, state *jsapi.StreamState, replicas int, out io.Writer,
) (*Upload, error) {
	m := &migration{Options: &Options{Replicas: replicas, Out: out}, name: name, target: c.api, replaceLost: c.replaceLost}
	info := &streamInfo{StreamInfo: jsapi.StreamInfo{State: *state}, rawConfig: config}
	info.State.SourceSeqs = nil // nats-server refuses the member

	to, err := m.beginRestore(ctx, info)
	return &Upload{to}, err
}

// Send sends whole frames of the archive. The first call adds the S2 stream identifier, which the frames may repeat.
func (u *Upload) Send(ctx context.Context, frames []byte) error {
	u.to.packed = append(u.to.packed, frames...)
	return u.to.flush(ctx)
}

// Confirm says that the archive is whole, and waits until the stream is restored.
func (u *Upload) Confirm(ctx context.Context) error { return u.to.confirm(ctx) }

// State returns that of the stream in the server, after Confirm.
func (u *Upload) State() *jsapi.StreamState { return &u.to.transfer.State }

// NextSeq returns, after Confirm, the sequence to which the stream will skip, or 0 if the server skips none.
func (u *Upload) NextSeq() uint64 { return u.to.transfer.NextSeq }

// Abort makes the server remove the stream, unless it is restored.
func (u *Upload) Abort() { u.to.abort() }

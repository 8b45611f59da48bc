package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
)

// Ticket returns what an exchange of a stream needs; see jsapi.ExchangeRequest. It changes nothing.
func (c Client) Ticket(ctx context.Context, stream string) (*jsapi.TicketResponse, error) {
	var response jsapi.TicketResponse
	err := c.api.call(ctx, "STREAM.DELETE."+stream, jsapi.TicketRequest{Exchange: true}, &response)
	if refused(err, jsapi.CodeNotEmptyRequest) {
		return nil, fmt.Errorf("this needs Weir 0.15.0 or newer on every server: %w", err)
	}
	return &response, err
}

// CheckExchange returns why the server would refuse an exchange, or nil. It changes nothing. A server does not answer what the user may
// not send, so the caller uses UntilDenied.
func (c Client) CheckExchange(ctx context.Context, stream string, request jsapi.ExchangeRequest) error {
	request.Check = true
	if _, err := c.Exchange(ctx, stream, request); err != nil {
		return err
	}

	// The chunks of an archive go to a subject like this one, on which no restore listens. So any outcome but a denial is good.
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := c.api.nc.RequestWithContext(probe, "$JS.SNAPSHOT.RESTORE."+stream+".check", nil)
	if errors.Is(err, nats.ErrNoResponders) {
		return nil
	}
	return ctx.Err()
}

// probeTimeout ends the wait for "no responders", which does not come if a client subscribes to all subjects.
const probeTimeout = 2 * time.Second

// Exchange holds a stream, and begins to restore its successor. Once it has returned, the stream stores no message until the upload
// ends. The caller defers Abort.
func (c Client) Exchange(ctx context.Context, stream string, request jsapi.ExchangeRequest) (*Upload, error) {
	var begun jsapi.RestoreResponse
	if err := c.api.call(ctx, "STREAM.RESTORE."+stream, map[string]any{"weir_exchange": request}, &begun); err != nil {
		return nil, err
	}
	transfer := upload.Transfer{Subject: begun.DeliverSubject, ChunkBytes: int(min(chunkBytes, max(c.api.nc.MaxPayload(), 1)))}
	return &Upload{&restore{target: c.api, transfer: transfer, packed: archive.AppendFrameStart(nil)}}, nil
}

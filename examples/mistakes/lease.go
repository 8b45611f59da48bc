package mistakes

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"
)

// ErrFenced says that a later holder of the lease has written to the log.
var ErrFenced = errors.New("the lease has a later holder")

// Holder holds a lease, which allows it to append to the stream LOG. The stream begins with the entry "0".
type Holder struct {
	JS  jetstream.JetStream
	Log jetstream.Stream
	// Token is the revision with which the holder created the lease's key, so each holder has a higher token than the one before.
	Token uint64
}

// AppendUnfenced is wrong, even right after a renewal. The lease can expire while the write is delayed or repeated, and the write then
// lands behind those of the next holder.
func (h Holder) AppendUnfenced(ctx context.Context) error {
	_, err := h.JS.Publish(ctx, "LOG", fmt.Append(nil, h.Token))
	return err
}

// Append writes only if the last entry has no higher token. The expected sequence makes the server refuse the write if another entry has
// come in between.
func (h Holder) Append(ctx context.Context) error {
	last, err := h.Log.GetLastMsgForSubject(ctx, "LOG")
	if err != nil {
		return err
	}
	lastToken, err := strconv.ParseUint(string(last.Data), 10, 64)
	if err != nil {
		return err
	}
	if lastToken > h.Token {
		return ErrFenced
	}
	_, err = h.JS.Publish(ctx, "LOG", fmt.Append(nil, h.Token), jetstream.WithExpectLastSequence(last.Sequence))
	return err
}

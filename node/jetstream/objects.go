package jetstream

import (
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/node/multiraft"
)

// When an object store has refused a chunk, it refuses the object's metadata too, because chunks are missing. But nats.go reports only the
// last error of an upload, and the application needs the first, such as "maximum bytes exceeded". So the leader repeats that error.

// uploadRefusalAge is how long a refusal counts as the reason for missing chunks.
const uploadRefusalAge = 30 * time.Second

// uploadRefusal is the latest error with which a limit has kept a message out of an object store.
type uploadRefusal struct {
	err *jsapi.Error
	at  int64 // monotonic
}

// uploadError must see each error that a publisher is about to get. It returns the error to send.
func (in *ingest) uploadError(g *multiraft.Group, err *jsapi.Error) *jsapi.Error {
	if !strings.HasPrefix(g.Entry.Name, jsapi.ObjectStorePrefix) {
		return err
	}

	if err.Description == jsapi.ChunksMissing {
		cause, known := in.uploadRefusals[g.ID]
		if known && time.Duration(in.step.Mono-cause.at) < uploadRefusalAge {
			return cause.err
		}
		return err
	}

	switch err.ErrCode {
	case jsapi.CodeStreamStoreFailed, jsapi.CodeStreamMessageExceedsMaximum, jsapi.CodeAccountResourcesExceeded,
		jsapi.CodeInsufficientResources, jsapi.CodeStreamTooManyRequests:
		in.uploadRefusals[g.ID] = uploadRefusal{err: err, at: in.step.Mono}
	}
	return err
}

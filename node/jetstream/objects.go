package jetstream

import (
	"time"

	"weir/model/jsapi"
	"weir/node/multiraft"
)

// When an object store has refused a chunk, it refuses the object's metadata too, because chunks are missing. But nats.go reports only the
// last error of an upload, and the application needs the first, such as "maximum bytes exceeded". So the leader repeats that error.

// uploadRefusalAge is how long a refusal counts as the reason for missing chunks.
const uploadRefusalAge = 30 * time.Second

// uploadRefusal is the latest error with which a limit has kept a chunk of an upload out of its object store.
type uploadRefusal struct {
	err *jsapi.Error
	at  int64 // monotonic
}

// uploadError must see each error with which a limit or a stream refuses a single message. It returns the error to send. An error for the
// metadata ends the upload.
func (in *ingest) uploadError(g *multiraft.Group, part uploadPart, err *jsapi.Error) *jsapi.Error {
	switch part.kind() {
	case uploadChunk:
		if isLimit(err) {
			in.uploadRefusals.put(part.upload(g.ID), uploadRefusal{err: err, at: in.step.Mono})
		}
	case uploadMetadata:
		cause := in.uploadRefusals.take(part.upload(g.ID))
		recent := cause.err != nil && time.Duration(in.step.Mono-cause.at) < uploadRefusalAge
		if recent && err.Description == jsapi.ChunksMissing {
			return cause.err
		}
	}
	return err
}

// isLimit reports whether an error says that a message has met a limit.
func isLimit(err *jsapi.Error) bool {
	switch err.ErrCode {
	case jsapi.CodeStreamStoreFailed, jsapi.CodeStreamMessageExceedsMaximum, jsapi.CodeAccountResourcesExceeded,
		jsapi.CodeInsufficientResources, jsapi.CodeStreamTooManyRequests:
		return true
	}
	return false
}

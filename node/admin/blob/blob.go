// Package blob stores named objects that never change, in a directory or in an S3 bucket.
package blob

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Errors of every store.
var (
	ErrNotFound = errors.New("no such object")
	ErrExists   = errors.New("the object exists already")
	ErrFull     = errors.New("full")
)

// objectBytesMax bounds what Put writes and Get reads into memory.
const objectBytesMax = 2 << 30

var errTooLarge = fmt.Errorf("the object has more than %d bytes", int64(objectBytesMax))

// Store holds objects. Names are relative paths with slashes. It is safe for concurrent use. An object must not begin like XML or
// HTML, because a bucket takes such a response for an error page.
type Store interface {
	// Put creates an object, whole and durable, and does not retain data. It returns ErrExists if the name holds other bytes, and ErrFull without room.
	// After any other error the object may exist, or still appear later.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns an object, or ErrNotFound.
	Get(ctx context.Context, name string) ([]byte, error)
	// List visits, in ascending order and until visit returns false, the names below dir that are greater than after and, unless
	// before is empty, less than before. It may hold all of those names in memory. Neither before nor stopping early need save any request.
	List(ctx context.Context, dir, after, before string, visit func(name string) bool) error
	// Size returns the length of an object, or ErrNotFound.
	Size(ctx context.Context, name string) (int64, error)
	// Delete removes objects, in any order. It is no error if one is not there.
	Delete(ctx context.Context, names ...string) error
	// String returns the location, for messages.
	String() string
}

// Open returns the store at a location, which is a directory or s3://BUCKET/PREFIX. It makes no request and creates nothing.
func Open(location string, options *S3Options) (Store, error) {
	scheme, rest, isURL := strings.Cut(location, "://")
	switch {
	case location == "":
		return nil, errors.New("name a directory or s3://BUCKET/PREFIX")
	case !isURL:
		return Dir(location), nil
	case scheme == "s3":
		return openS3(rest, options)
	}
	return nil, fmt.Errorf("%s:// is no place for backups; name a directory or s3://BUCKET/PREFIX", scheme)
}

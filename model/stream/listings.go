package stream

import "weir/model/stream/internal/consumerset"

// Listing lets a local consumer read a bucket as of one moment.
type Listing = consumerset.Listing

// Copy is a message that has left the stream, and that listings have yet to send.
type Copy = consumerset.Copy

// CopyMemory is the memory of the copies of all streams of a server.
type CopyMemory = consumerset.CopyMemory

// Fallback is why a reader may not get exactly the messages of its listing.
type Fallback = consumerset.Fallback

// The bounds of listings.
const (
	ListingCopiesMax   = consumerset.ListingCopiesMax
	StreamCopyBytesMax = consumerset.StreamCopyBytesMax
)

// The causes of fallbacks that the owner of a Machine counts itself.
const (
	FallbackExpiry     = consumerset.FallbackExpiry
	FallbackMarker     = consumerset.FallbackMarker
	FallbackMemory     = consumerset.FallbackMemory
	FallbackTime       = consumerset.FallbackTime
	FallbackDisk       = consumerset.FallbackDisk
	FallbackFailover   = consumerset.FallbackFailover
	FallbackReplicated = consumerset.FallbackReplicated
)

// Fallbacks returns all causes of fallbacks.
func Fallbacks() []Fallback { return consumerset.Fallbacks() }

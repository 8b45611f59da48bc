package mirror

import (
	"time"

	"weir/node/jetstream/internal/pacing"
)

// Within a cluster other messages and requests on the route wait behind a response. So its size follows the time that the first
// response of each round takes.

// firstResponseBytes is the first size that a follower asks of another server.
const firstResponseBytes = 32 << 10

var responseSize = pacing.Controller{Smallest: 4 << 10, Largest: BytesMax, Size: BytesMax, Delay: time.Second}

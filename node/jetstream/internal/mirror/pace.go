package mirror

import (
	"time"

	"weir/node/jetstream/internal/pacing"
)

// Within a cluster a follower has one response under way. Other messages and requests on the route wait behind it, so its size follows
// the time that responses take.

// firstResponseBytes is the first size that a follower asks of another server.
const firstResponseBytes = 32 << 10

var responseSize = pacing.Controller{Smallest: 4 << 10, Largest: BytesMax, Size: BytesMax, Delay: time.Second}

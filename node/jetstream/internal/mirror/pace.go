package mirror

import "time"

// Within a cluster a follower has one response under way. Other messages and requests on the route wait behind it, so its size follows
// the time that responses take.

// firstResponseBytes and leastResponseBytes are the first and the smallest size that a follower asks of another server.
const (
	firstResponseBytes = 32 << 10
	leastResponseBytes = 4 << 10
)

// nextResponseBytes returns the size to ask for after a full response that took delay. It goes halfway to a target that falls with the square of the
// delay, and is half of BytesMax at a second. Followers that share a route see the same delay, and so get equal shares.
func nextResponseBytes(size int, delay time.Duration) int {
	ms := min(max(delay, time.Millisecond), time.Minute).Milliseconds()
	target := BytesMax / 2 * 1e6 / (ms * ms)

	next := min((int64(size)+target)/2, 2*int64(size), BytesMax)
	return max(int(next), leastResponseBytes)
}

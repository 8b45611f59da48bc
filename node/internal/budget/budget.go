// Package budget divides a server's memory limit among the caches and queues that can do with less.
//
// Each of them has a size that is ample for speed, and takes the lesser of that and its share. Only sizes at which something is evicted or
// waits are lowered, never those at which a client is refused or disconnected. The exception is the queues of MQTT sessions, which may
// neither be evicted nor make their publishers wait for a device that never returns.
package budget

// Budget is the memory limit of a server in bytes, or 0 if it has none.
type Budget int64

// Share is the divisor that gives a part of a Budget.
type Share int64

// The shares of the whole server. They add up to less than two thirds: a waiting message is in several buffers at once, and the runtime and
// the garbage collector need the rest.
const (
	Cache      Share = 12 // messages kept for readers; a quarter as much again is read ahead
	Reads      Share = 32 // messages that are being read from the disk
	Unwritten  Share = 48 // blocks that gather messages for one write
	Writing    Share = 24 // blocks that wait for the disk
	Incoming   Share = 16 // large messages that are being received, or for which their senders are paused
	Publishes  Share = 32 // commands that leaders have accepted and not yet applied
	Forwarded  Share = 48 // publishes on their way to other leaders
	Kept       Share = 48 // those publishes, kept until they are answered; forwarded requests may take as much again
	Appends    Share = 10 // entries that wait for the disk
	LogTails   Share = 8  // entries kept for followers that lag
	QuietTails Share = 64 // entries of quiet groups, kept to be appended again
	Batches    Share = 64 // buffers that are kept for the next batches of commands
	Snapshots  Share = 48 // pieces of snapshots that have been asked for and are not yet written
	Listings   Share = 48 // overwritten messages that readers of buckets have yet to get
	LogBuffer  Share = 32 // a piece of the log that is being recovered or relocated
)

// The shares of one of many.
const (
	Block       Share = 32   // a stream's newest block, whose table stays in memory
	RouteQueue  Share = 16   // Raft messages that wait for a route
	RouteWindow Share = 48   // bytes in flight on a route
	MQTTPending Share = 16   // operations of an account's MQTT clients that the leader has not confirmed
	Deliveries  Share = 256  // output for a client, from which consumers wait
	SpareBuffer Share = 4096 // an output buffer that is kept for reuse
)

// MQTTQueues is the share from which publishes for long MQTT queues are refused. Messages that cannot be refused may take the queues to
// MQTTQueuesAtMost. Unlike the shares above, these apply to a budget of any size.
const (
	MQTTQueues       Share = 3
	MQTTQueuesAtMost Share = 2
)

// Moments is the share that backups may take to keep streams as they were at an earlier moment. It applies to a budget of any size too.
const Moments Share = 8

const (
	// least is what a lower limit counts as. The server would only get slower, since its runtime takes the rest anyway.
	least = 32 << 20
	// plenty is the limit from which all sizes are ample.
	plenty = 4 << 30
)

// Short reports whether the server should save memory at the cost of some speed.
func (b Budget) Short() bool { return b > 0 && b < plenty }

// Part returns a share of the budget in bytes, or 0 if there is no limit.
func (b Budget) Part(share Share) int64 {
	if b <= 0 {
		return 0
	}
	return int64(max(b, least)) / int64(share)
}

// Fit returns the lesser of ample and a share of the budget, in bytes.
func (b Budget) Fit(share Share, ample int) int {
	if !b.Short() {
		return ample
	}
	return min(ample, int(b.Part(share)))
}

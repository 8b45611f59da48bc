package multiraft

import (
	"time"

	"weir/model/cost"
)

// A start replays the entries that no checkpoint covers. Config.CheckpointBytes bounds their size but not their cost, which is high for very
// small messages and has no bound for purges and new consumers. So a stream is also checkpointed when its replay would take too long.
const (
	// replayedRequests is the work for requests that makes a checkpoint due.
	replayedRequests = cost.Work(20 * time.Millisecond)
	// replayedTraffic is the same for publishes and acks. It is so high that messages of ordinary size reach CheckpointBytesDefault first.
	replayedTraffic = cost.Work(400 * time.Millisecond)
	// replayPerSavedByte is how much replay a checkpoint must save for each of its bytes. It is several times the price of writing a byte,
	// so that the checkpoints of a large state take only a small share of the stream's time.
	replayPerSavedByte cost.Work = 40
)

// slowToReplay reports whether a group needs a checkpoint for the cost of its entries. The size of the last checkpoint stands for that of
// the next.
func (g *Group) slowToReplay() bool {
	if g.Stream == nil {
		return false
	}
	replay := g.Stream.ReplayCost()
	tooLong := replay.Requests >= replayedRequests || replay.Traffic >= replayedTraffic
	return tooLong && replay.Requests+replay.Traffic >= cost.Of(g.saves.lastBytes, replayPerSavedByte)
}

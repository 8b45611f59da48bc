package stream

import (
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/stream/internal/index"
)

// ReplayCost estimates how long it takes to apply a part of the log again. The size of the entries says little about that: a purge of 30
// bytes can search a million subjects.
type ReplayCost struct {
	// Requests is the work for purges, and for changes of the stream's configuration and of its consumers.
	Requests cost.Work
	// Traffic is the work for all other commands, such as publishes, acks, expiry and the positions of watchers.
	Traffic cost.Work
}

// ReplayCost returns the cost of the entries since the last MarkClean. It differs between replicas, and has no effect on the state.
func (m *Machine) ReplayCost() ReplayCost { return m.replay.cost }

// replayMeter adds up a ReplayCost. It counts only the work between begin and end, because a replay does not repeat the searches of readers.
// It does count the preparation of commands, whose work a replay does while it applies them.
type replayMeter struct {
	index *index.Index
	entry *consumer.Batch

	cost  ReplayCost
	began uint64 // the result of effort at the last begin or end
}

func (r *replayMeter) effort() uint64 { return r.index.Effort() + r.entry.Visits }

func (r *replayMeter) begin() { r.began = r.effort() }

// end charges the work since the last begin or end to a kind of command.
func (r *replayMeter) end(kind command.Kind) {
	effort := r.effort()
	work := cost.Of(effort-r.began, cost.Examine)
	r.began = effort
	if isRequest(kind) {
		r.cost.Requests += work
	} else {
		r.cost.Traffic += work
	}
}

// applied is end, and also charges the command itself.
func (r *replayMeter) applied(kind command.Kind) {
	r.end(kind)
	if isRequest(kind) {
		r.cost.Requests += cost.Request
	} else {
		r.cost.Traffic += cost.Command
	}
}

func isRequest(kind command.Kind) bool {
	return kind == command.Purge || kind == command.PutStream || kind == command.PutConsumer || kind == command.DeleteConsumer ||
		kind == command.Reset
}

package graph

import (
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenarios/features"
)

// owner is the only client of the streams of one name.
type owner struct {
	graph         *Graph
	client        Client
	index         int
	name, account string
	steps         []step

	// stream is the history of the stream that exists, or nil, and config its last accepted configuration.
	stream       *stream
	config       object
	incarnations []*stream
	// archive is the backup of the last incarnation while that is deleted and waits for its restore.
	archive *features.Archive
	// doubtAt is when a change was last left without a clear outcome, or 0; see change.
	doubtAt int64
	// seen holds the messages that reads have found.
	seen map[place]*message
	// schedules counts those that it has published.
	schedules int
}

// step is an action that begins at a time, or when the one before has ended. Its key draws everything about it.
type step struct {
	key uint64
	at  int64
}

// action is a kind of step.
type action struct {
	name   string
	weight int
	// changes is set unless a late repetition of its requests is harmless.
	changes bool
	run     func(o *owner, r *keyed.Rand)
}

// Features that a plan can leave out, beside actions and fields of configurations.
const (
	memoryStreams   = "memory-streams"
	memoryConsumers = "memory-consumers"
	longNaks        = "long-naks"
)

func actions() []action {
	// The fields that relate streams to each other have actions of their own, so that they change more often than the others.
	update := func(field string) func(*owner, *keyed.Rand) {
		return func(o *owner, r *keyed.Rand) { o.update(r, field) }
	}
	return []action{
		{"publish", 24, false, (*owner).publish},
		{"schedule", 6, false, (*owner).schedule},
		{"fetch", 12, false, (*owner).fetch},
		{"step-down", 2, false, (*owner).stepDown},
		{"move", 1, false, (*owner).move},
		{"update", 8, true, (*owner).updateAny},
		{"retention", 4, true, update("retention")},
		{"sources", 6, true, update("sources")},
		{"reselect", 4, true, (*owner).reselect},
		{"subjects", 3, true, update("subjects")},
		{"mirror", 1, true, update("mirror")},
		{"add-consumer", 5, true, (*owner).addConsumer},
		{"update-consumer", 4, true, (*owner).updateConsumer},
		{"delete-consumer", 3, true, (*owner).deleteConsumer},
		{"purge", 2, true, (*owner).purge},
		{"delete-message", 1, true, (*owner).deleteMessage},
		{"delete", 5, true, (*owner).delete},
		{"restore", 3, true, (*owner).backUpAndDelete},
	}
}

// hasOutlivedOrigin reports whether the stream copies one that has been deleted and created again.
func (o *owner) hasOutlivedOrigin() bool {
	return o.stream != nil && slices.ContainsFunc(o.stream.links, func(l *link) bool {
		return l.current() && len(l.origin.incarnations) > 1 && l.origin.incarnations[len(l.origin.incarnations)-1].mayBegin > l.begun
	})
}

// isAway reports whether the stream is placed on the server that the plan keeps away.
func (o *owner) isAway() bool {
	return o.index == 0 && o.graph.spec.Away > 0 && o.graph.spec.Away <= len(o.graph.env.Tags)
}

// run is all that the owner does before the verdict.
func (o *owner) run() {
	o.create(keyed.Key(o.graph.spec.Config).Rand("graph stream", uint64(o.index)))
	for len(o.steps) > 0 && !o.leavesForGood() {
		next := o.steps[0]
		o.steps = o.steps[1:]
		o.client.SleepUntil(next.at)
		o.perform(keyed.Key(next.key).Rand("graph step"))
	}

	if o.leavesForGood() {
		o.delete(nil)
		o.awaitCertainty()
		return
	}
	o.awaitCertainty()
	o.revive()
	o.finish()
}

// leavesForGood reports whether it is time to delete the second stream, because the server of the first one is away.
func (o *owner) leavesForGood() bool {
	spec := o.graph.spec
	serverAway := spec.Away > 0 && o.client.Now() > spec.AwayMillis*int64(time.Millisecond)
	return o.index == 1 && serverAway && o.stream != nil && o.doubtAt == 0
}

func (o *owner) perform(r *keyed.Rand) {
	a := o.drawAction(r)
	switch {
	case o.stream == nil && (o.doubtAt != 0 || r.Chance(500)): // the others meet a stream that is missing
	case o.archive != nil:
		o.restore(r)
	case o.stream == nil:
		o.create(r)
	case !o.graph.uses(a.name) || a.changes && o.doubtAt != 0:
		o.publish(r)
	case a.changes:
		// A change that is sent to a stream without a leader would leave the owner in doubt for the rest of the faults.
		o.inspect()
		if o.doubtAt == 0 {
			o.amidTraffic(a, r)
		}
	default:
		a.run(o, r)
	}
}

// revive brings the stream back if it is deleted, or else may change its sources, which nothing can then undo. It publishes a last time:
// the copies have to follow whatever came before.
func (o *owner) revive() {
	r := keyed.Key(o.graph.spec.Config).Rand("graph revival", uint64(o.index))
	acknowledges := func(l *link) bool {
		return l.current() && !l.copy.wasMirror() && l.origin.stream != nil && l.origin.stream.config().Retention != limits
	}
	switch {
	case o.archive != nil:
		o.restore(r)
	case o.stream == nil:
		o.create(r)
	case o.graph.uses("sources") && r.Chance(300):
		o.update(r, "sources")
	case o.graph.uses("reselect") && slices.ContainsFunc(o.stream.links, acknowledges):
		o.reselect(r)
	}

	if o.stream != nil {
		o.publish(r)
	}
}

// finish brings the stream into a state in which it can be judged.
func (o *owner) finish() {
	if s := o.stream; s == nil || s.config().Discard != "new" || s.config().Sealed || s.unknown {
		return
	}
	// A full copy waits for room.
	config := clone(o.config)
	config["discard"] = "old"
	delete(config, "discard_new_per_subject")
	o.put(config)
}

func (o *owner) stepDown(*keyed.Rand) {
	if o.graph.servers > 1 {
		o.once("STREAM.LEADER.STEPDOWN."+o.name, nil)
	}
}

// move asks for a replica on another server.
func (o *owner) move(r *keyed.Rand) {
	if len(o.graph.env.Tags) > 0 && !o.isAway() {
		o.once("STREAM.PEER.REMOVE."+o.name, object{"peer": keyed.Pick(r, o.graph.env.Tags...)})
	}
}

// copies returns the links that copy the owner's stream now.
func (o *owner) copies() []*link {
	return slices.DeleteFunc(slices.Clone(o.graph.links), func(l *link) bool { return l.origin != o || !l.current() })
}

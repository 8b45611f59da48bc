package api

import (
	"weir/model/jsapi"
	"weir/node/internal/fairshare"
	"weir/node/internal/limits"
)

// The group of a stream takes over only the newest configuration in the catalog. If two updates reached the catalog together, the stream
// would skip the first, and keep the messages that its limits remove. So an update waits until the earlier updates of its stream have been
// answered. Updates that make the stream behave alike, as the instances of an application send them, share a turn if no other update has
// arrived between them:
//
//	arrival  A A B A A
//	turn     1 1 2 3 3
//
// A new leader of the catalog does not know the turns of the former one. So an update succeeds only if the stream reports a configuration
// that behaves like its own. An update that has failed may be skipped: to apply it late would remove messages that the next update is
// meant to keep.

// overtakenUpdate returns the error for an update whose stream has a later configuration already. Its code leaves the outcome open.
func overtakenUpdate() *jsapi.Error {
	overtaken := *jsapi.CodeClusterNotAvail.Err()
	overtaken.Description = "a later update has overtaken this one, which the stream may have skipped; check the stream's configuration"
	return &overtaken
}

// turnWaitNanosMax is how long an update may have waited when its turn comes. Each update of a stream without a leader takes
// createWaitNanos, so those behind it would otherwise take effect long after their clients have given up.
const turnWaitNanosMax = 2 * createWaitNanos

// updateTurns has the updates of one account that have not been answered.
type updateTurns struct {
	// streams has only the streams with an update in progress.
	streams map[string]*updateTurn
	// waiting and waitingBytes are the number and the size of the updates that wait.
	waiting, waitingBytes int
}

// updateTurn has the updates of one stream. At least one is running, and the configurations of all that are behave alike.
type updateTurn struct {
	config  *jsapi.StreamConfig
	running int
	waiting []waitingUpdate
}

type waitingUpdate struct {
	call   *call
	config *jsapi.StreamConfig
	since  int64
	run    func()
}

// inUpdateTurn calls run, at once or in a later step, when it is the turn of an update with a normalized configuration. It refuses the
// request if too much is waiting. The turn ends when the request is answered or forwarded.
func (c *call) inUpdateTurn(config *jsapi.StreamConfig, run func()) {
	if c.turn != nil { // the request has begun again
		run()
		return
	}
	turns := c.api.updates[c.account]
	if turns == nil {
		turns = &updateTurns{streams: map[string]*updateTurn{}}
		c.api.updates[c.account] = turns
	}

	turn := turns.streams[c.stream]
	switch {
	case turn == nil:
		c.turn = &updateTurn{config: config, running: 1}
		turns.streams[c.stream] = c.turn
		run()
	case len(turn.waiting) == 0 && turn.config.BehavesLike(config):
		c.turn = turn
		turn.running++
		run()
	case turns.waiting >= c.api.requestQueue() || turns.waitingBytes+c.bytes > fairshare.BytesMax:
		c.api.step.Reached(limits.RequestQueue, c.account)
		c.overloaded()
	default:
		turns.waiting++
		turns.waitingBytes += c.bytes
		turn.waiting = append(turn.waiting, waitingUpdate{call: c, config: config, since: c.api.step.Mono, run: run})
	}
}

// endUpdateTurn lets the next updates of the stream begin, if this request is the last of its turn.
func (c *call) endUpdateTurn() {
	turn, turns := c.turn, c.api.updates[c.account]
	c.turn = nil
	if turn.running > 1 {
		turn.running--
		return
	}

	// This request counts as running until the next ones do, so a refusal below cannot end the turn a second time.
	for started := false; len(turn.waiting) > 0 && (!started || turn.config.BehavesLike(turn.waiting[0].config)); {
		next := turn.waiting[0]
		turn.waiting[0], turn.waiting = waitingUpdate{}, turn.waiting[1:]
		turns.waiting--
		turns.waitingBytes -= next.call.bytes

		if c.api.step.Mono-next.since > turnWaitNanosMax {
			next.call.refuse(jsapi.CodeStreamUpdate.With("earlier updates of the stream have taken too long; send the request again"))
			continue
		}
		turn.config, next.call.turn = next.config, turn
		turn.running++
		if !c.backend.Later(c.account, next.call.bytes, next.run) {
			next.call.overloaded()
		}
		started = turn.running > 1
	}

	turn.running--
	if turn.running == 0 {
		delete(turns.streams, c.stream)
	}
	if len(turns.streams) == 0 {
		delete(c.api.updates, c.account)
	}
}

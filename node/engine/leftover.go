package engine

import (
	"weir/model/cost"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/transport/wire"
)

// A step that cannot finish its work asks for another step at once. Hundreds of clients may be waiting with inputs by then. If each of their
// steps continued the leftover work, the last client would wait for hundreds of slices. So leftover work queues like one more client: it
// continues in the step that the engine has asked for, and the steps before that one handle only their own inputs.

// overtakingMax is the number of inputs after which leftover work continues in any step. Each operation of a client counts as an input. One
// turn may apply more commands than that, so a flood can neither starve the work nor pile it up, however late the host's timer is.
const overtakingMax = wire.BatchMax

// leftover decides which steps continue the work that earlier steps have left.
type leftover struct {
	waiting   bool // the previous step has asked for another one at once
	overtaken int  // the inputs since the work was last continued

	beforeTurn, beforeStep cost.Work // Groups.ApplyCharges when the latest turn and the current step began

	woke, hasInput bool // about the current step
}

// note records an input of the current step.
func (l *leftover) note(in *event.Input) {
	l.hasInput = true
	l.woke = l.woke || in.Kind == event.Woke
	l.overtaken += max(len(in.Ops), len(in.Packets), 1)
}

// hasTurn reports whether the current step continues the work.
func (l *leftover) hasTurn() bool {
	// A program that drives the engine itself may answer Outputs.WakeAt with nothing but Finish.
	requested := l.woke || !l.hasInput
	return !l.waiting || requested || l.overtaken >= overtakingMax
}

// mayApply reports whether a step without a turn may apply postponed entries, because the latest turn has not used up its budget. While
// accounts compete, one step applies so little that even a modest account would otherwise wait for the timer again and again.
func (l *leftover) mayApply(charges cost.Work) bool {
	return charges-l.beforeTurn <= fairshare.ApplyAlone
}

// endStep ends the current step. again says that the step asks for another one at once.
func (l *leftover) endStep(again bool, charges cost.Work) {
	if l.hasTurn() {
		l.overtaken = 0
		l.beforeTurn = l.beforeStep
	}
	l.beforeStep = charges
	l.waiting = again
	l.woke, l.hasInput = false, false
}

// Behind reports whether the latest step has left work for the next event.Woke, which is due at once.
func (e *Engine) Behind() bool { return e.leftover.waiting }

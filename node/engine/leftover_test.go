package engine

import (
	"testing"

	"weir/node/event"
	"weir/transport/wire"
)

func TestWhichStepsContinueLeftoverWork(t *testing.T) {
	half := event.Input{Kind: event.Ops, Ops: make([]wire.Op, overtakingMax/2)}
	var l leftover
	for _, step := range []struct {
		name   string
		inputs []event.Input
		want   bool
	}{
		{name: "the step that leaves the work", inputs: []event.Input{half}, want: true},
		{name: "a client's step", inputs: []event.Input{half}},
		{name: "a flood", inputs: []event.Input{half}, want: true},
		{name: "a completion after the flood", inputs: []event.Input{{Kind: event.Done}}},
		{name: "the timer's step", inputs: []event.Input{{Kind: event.Woke}, {Kind: event.Flushed}}, want: true},
		{name: "a client's step after the timer's", inputs: []event.Input{half}},
		{name: "Finish alone", want: true},
	} {
		for i := range step.inputs {
			l.note(&step.inputs[i])
		}
		if got := l.hasTurn(); got != step.want {
			t.Errorf("%s continues the work: %v", step.name, got)
		}
		l.endStep(true, 0)
	}
}

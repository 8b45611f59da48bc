package mirror

import (
	"testing"

	"weir/model/command"
	"weir/model/rules"
	"weir/node/internal/limits"
)

func TestGapsAroundTheFirstStart(t *testing.T) {
	w := newWorld()
	origin := w.createAt(rules.Latest, 1, `{"name":"O","subjects":["o"],"max_msgs":2}`)
	expect := func(when string, want uint64) {
		t.Helper()
		w.settle()
		if got := w.step.Limits.Total(limits.OriginRetention); got != want {
			t.Fatalf("%s, %d gaps are reported, want %d", when, got, want)
		}
	}

	w.store(5, 1)
	w.cold = true
	w.createAt(rules.Latest, 2, plainMirror)
	w.store(1, 1)
	for _, read := range w.unread {
		read()
	}
	w.cold, w.unread = false, nil
	expect("after a removal before the first copy", 0)

	w.store(3, 1)
	expect("after a later removal", 1)

	w.store(1, 1)
	origin.propose(new(command.PurgeArgs{}.Command()), nil)
	w.apply(origin)
	expect("after a removal that leaves no message", 2)

	w.store(1, 1)
	expect("after the next message", 2)
}

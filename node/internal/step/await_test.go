package step

import (
	"slices"
	"testing"
)

func TestCallbacksAreCalledOnceWhenTheirTimeHasCome(t *testing.T) {
	var l Awaits
	var log []string
	applied := 0
	until := func(name string, deadline int64, version int) {
		l.Add(deadline, func() bool { return applied >= version }, func(met bool) {
			if !met {
				name += " in vain"
			}
			log = append(log, name)
		})
	}
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(log, want) {
			t.Errorf("called back %q, want %q", log, want)
		}
		log = nil
	}
	until("at once", 10, 0)
	expect("at once")
	until("one", 10, 1)
	until("two", 10, 2)
	until("three", 20, 3)
	l.Check(9)
	expect()
	applied = 1
	l.Check(10)
	expect("one", "two in vain")
	l.Add(30, func() bool { return applied >= 3 }, func(bool) {
		log = append(log, "four")
		until("five", 40, 4) // a callback may wait for more
	})
	applied = 3
	l.Check(20)
	expect("three", "four")
	if applied = 4; l.Len() != 1 {
		t.Errorf("%d wait", l.Len())
	}
	l.Check(21)
	expect("five")
	l.Check(50)
	expect()
}

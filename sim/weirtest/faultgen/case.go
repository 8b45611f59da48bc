package faultgen

import (
	"reflect"
	"runtime/debug"
	"time"

	"pgregory.net/rapid"

	"weir/sim/internal/bubble"
)

// outcome is how a case has ended. It is zero if the case has passed.
type outcome struct {
	// failure is the panic with which rapid ends a case that has failed, or that the property has skipped. That value holds the place of the
	// failure, by which rapid tells one bug from another.
	failure any
	// skipped is set if the failure is only a call of Skip.
	skipped bool
	// standstill is set if the case was abandoned before it failed.
	standstill *bubble.Standstill
}

// runCase runs a case in virtual time. The deadline is that of the whole test.
func runCase(t *rapid.T, deadline time.Time, run func(*rapid.T)) outcome {
	own := disposableCopy(t)
	var result outcome
	standstill := bubble.Run(deadline, func(w *bubble.Watch) { result = runInBubble(own, w, run) })
	switch {
	case standstill == nil:
		return result
	case own.Failed():
		// A deferred call that hangs must not hide the failure.
		t.Logf("faultgen: %v", standstill)
		return outcome{failure: panicOf(func() { t.Fatal("the case failed, and then virtual time stood still") })}
	}
	return outcome{standstill: standstill}
}

// disposableCopy copies a T that has no context or cleanups yet, and that no other goroutine uses.
//
// rapid uses one T for many cases, and after each it cancels the context and runs the cleanups. That would be fatal for those of an abandoned
// bubble. A wrapper would not do, because programs convert the T of a property to a *rapid.T, for which rapid has no constructor.
func disposableCopy(t *rapid.T) *rapid.T {
	own := new(rapid.T)
	reflect.ValueOf(own).Elem().Set(reflect.ValueOf(t).Elem()) // go vet would refuse an assignment, because T has a mutex
	return own
}

func runInBubble(t *rapid.T, w *bubble.Watch, run func(*rapid.T)) outcome {
	isSkip := func(value any) bool { return reflect.TypeOf(value) == reflect.TypeOf(panicOf(t.SkipNow)) }
	var original any
	var panicStack []byte
	failure := panicOf(func() {
		rapid.SyncTest(t, func(t *rapid.T) {
			w.Enter(t)
			defer func() {
				if original = recover(); original == nil {
					return
				}
				if !t.Failed() && !isSkip(original) {
					// rapid learns of a panic only after the cleanups, which may come to a standstill.
					t.Errorf("panic: %v", original)
					panicStack = debug.Stack()
				}
				panic(original)
			}()
			run(t)
		})
	})

	if w.LeftBehind() {
		// rapid has replaced the result by the panic of synctest about those goroutines.
		failure = original
		if panicStack != nil {
			t.Logf("%s", panicStack)
		}
	}
	if t.Failed() && (failure == nil || isSkip(original)) {
		// SyncTest looks for errors before it runs the cleanups, and not at all after Skip. A second call finds those errors.
		failure = panicOf(func() { rapid.SyncTest(t, func(*rapid.T) {}) })
	}
	return outcome{failure: failure, skipped: isSkip(original) && !t.Failed()}
}

// panicOf calls f, and returns the value of its panic, or nil.
func panicOf(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}

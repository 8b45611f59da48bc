package faultgen

import (
	"context"
	"reflect"
	"sync/atomic"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// violationGuard fails a case in which permissions refuse an operation. The application may never notice, because a refused publish or
// subscription returns no error.
type violationGuard struct {
	t     *rapid.T
	first atomic.Pointer[string]
}

// option returns the option that reports to the guard. The first violation also cancels the context of the case, because an application that
// retries until it succeeds would otherwise go on for ever.
func (g *violationGuard) option() weirtest.Option {
	g.t.Context() // it is made on demand
	cancel := func() {}
	// rapid offers no way to cancel it, and a wrapper of the T would not do; see disposableCopy.
	if field := reflect.ValueOf(g.t).Elem().FieldByName("cancelCtx"); field.IsValid() {
		cancel = writable(field).Interface().(context.CancelFunc)
	}
	return weirtest.OnViolation(func(violation string) {
		g.first.CompareAndSwap(nil, &violation)
		cancel()
	})
}

// check, when deferred, fails the case after a violation. That replaces any other failure, which is probably a mere consequence.
func (g *violationGuard) check() {
	g.t.Helper()
	if violation := g.first.Load(); violation != nil {
		g.t.Fatalf("faultgen: a permission is missing: %s", *violation)
	}
}

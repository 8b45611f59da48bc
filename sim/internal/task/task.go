// Package task lets simulated clients be written as straight code that waits, instead of as chains of callbacks.
//
// A task is a coroutine. It runs only while its caller stands still, and it continues at the very point at which a callback would have run.
// So the Go scheduler decides nothing, and a run with tasks is as deterministic as one without.
package task

import (
	"fmt"
	"iter"
	"runtime/debug" //det:ok a stack is only printed when the process crashes
	"slices"
)

// Runner holds the tasks of one run. The zero value is ready for use. It must be closed, or the tasks that still wait are never freed.
type Runner struct {
	running *task   // nil outside of tasks, and in callbacks
	alive   []*task // in the order of their start
}

type task struct {
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

// Panic is how a panic in a task reaches the code that started or resumed the task. That code has a stack of its own, which says nothing
// about the cause.
type Panic struct {
	// Value is what the task panicked with, and Stack is where.
	Value any
	Stack []byte
}

// Error returns the value and the stack.
func (p *Panic) Error() string { return fmt.Sprintf("%v\n\nin a task, %s", p.Value, p.Stack) }

// closed unwinds a task that still waits when its Runner is closed.
type closed struct{}

// Go starts a task, and returns when that task first waits or ends.
func (r *Runner) Go(script func()) {
	t := &task{}
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer keepStack()
		t.yield = yield
		script()
	})
	r.alive = append(r.alive, t)
	r.resume(t)
}

// keepStack turns the panic of a task into a Panic.
func keepStack() {
	switch v := recover().(type) {
	case nil, closed:
	case *Panic:
		panic(v) // It comes from another task, which this one has started or resumed.
	default:
		panic(&Panic{Value: v, Stack: debug.Stack()})
	}
}

func (r *Runner) resume(t *task) {
	caller := r.running
	r.running = t
	_, waits := t.next()
	r.running = caller

	if !waits {
		at := slices.Index(r.alive, t)
		r.alive = slices.Delete(r.alive, at, at+1)
	}
}

// Await calls begin, and suspends the running task until done is called. done may be called once, also before begin returns.
func (r *Runner) Await(begin func(done func())) {
	t := r.running
	if t == nil {
		panic("task: only a task can wait; in a callback or a handler, start one with Go")
	}

	finished, suspended := false, false
	done := func() {
		if finished {
			panic("task: the function that ends an Await was called twice")
		}
		finished = true
		if suspended {
			r.resume(t)
		}
	}
	// A callback that waits must fail always, and not only in the runs in which it is called later.
	r.WithoutWaiting(func() { begin(done) })
	if finished {
		return
	}

	suspended = true
	if resumed := t.yield(struct{}{}); !resumed {
		panic(closed{})
	}
}

// WithoutWaiting calls f as if no task were running, so that f panics if it waits.
func (r *Runner) WithoutWaiting(f func()) {
	t := r.running
	r.running = nil
	f()
	r.running = t
}

// All starts a task for each script, in order, and suspends the running task until all of them have ended.
func (r *Runner) All(scripts ...func()) {
	if len(scripts) == 0 {
		return
	}

	unfinished := len(scripts)
	r.Await(func(done func()) {
		for _, script := range scripts {
			r.Go(func() {
				script()
				unfinished--
				if unfinished == 0 {
					done()
				}
			})
		}
	})
}

// GiveUp suspends the running task for good, and so also any task that waits for it in All.
func (r *Runner) GiveUp() { r.Await(func(func()) {}) }

// Close ends the tasks that still wait. Only their deferred functions run, and those must not wait.
func (r *Runner) Close() {
	r.running = nil
	for _, t := range r.alive {
		t.stop()
	}
	r.alive = nil
}

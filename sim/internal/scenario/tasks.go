package scenario

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
)

// Tasks lets a scenario be straight code that waits in virtual time. Only one task runs at a time, and only until it waits, so tasks need no
// locks. Go may be called anywhere. The other methods wait, so only a task may call them, and no callback or handler.
type Tasks interface {
	// Go starts a task, and returns when that task first waits or ends. A task that still waits at the end of the run is ended.
	Go(script func())
	// All runs each script as a task, and waits until all of them have ended.
	All(scripts ...func())
	// Await waits for a function that takes a callback, as in Await(client.Flush). done may be called only once.
	Await(begin func(done func()))
	// Sleep waits for a span of virtual time, and SleepUntil for a virtual time in nanoseconds.
	Sleep(d time.Duration)
	SleepUntil(time int64)
	// Pause waits for the usual delay between two attempts.
	Pause()
	// GiveUp never returns. Neither does an All that waits for the task.
	GiveUp()
}

// Requests are the methods of a Client that wait, so only a task may call them. The caller owns the answers.
type Requests interface {
	// Request sends a request once. It returns nil after a timeout or a lost connection; the request may then still take effect.
	Request(r Request) *Answer
	// Insist repeats a request until it gets an answer other than "no responders". The answer may be an error.
	Insist(r Request) *Answer
	// Repeat insists, with a pause between attempts, until an answer is accepted.
	Repeat(r Request, accept func(*Answer) bool) *Answer
	// Ensure repeats a request to JetStream until it succeeds, or fails with one of the expected error codes. It gives up as Retry does.
	Ensure(r Request, expected ...int) *Answer
	// Fetch sends a pull request. It returns the message or status that ended it, or nil after a timeout or a lost connection.
	Fetch(p Pull) (last *Answer)
	// Retry pauses before another attempt. If the client is Rotten, no attempt may ever succeed, so the task gives up instead.
	Retry()
	// AwaitSteady waits until the faults of the plan have ended. It gives up as Retry does.
	AwaitSteady()
}

// Query is Client.Ensure for a request whose response is needed, which it decodes.
func Query[T any](c Client, r Request, expected ...int) *T {
	for {
		result := new(T)
		answer := c.Ensure(r, expected...)
		if answer.Decode(result) {
			return result
		}
		c.Retry()
	}
}

// Run starts a script as a task. The scenario is done when the script has returned.
func (e *Env) Run(script func()) Running {
	finished := false
	e.Go(func() {
		script()
		finished = true
	})
	return Running{Done: func() bool { return finished }}
}

// PacedSteps yields the draws of each step of the plan's script, and sleeps between the steps. Only a task may use it.
func (e *Env) PacedSteps() iter.Seq[*keyed.Rand] {
	return func(yield func(*keyed.Rand) bool) {
		e.SleepUntil(e.AtMillis * millisecond)
		for _, key := range e.Steps {
			if !yield(keyed.Key(key).Rand(e.Name)) {
				return
			}
			e.Sleep(time.Duration(e.EveryMillis) * time.Millisecond)
		}
	}
}

// API returns a request to an endpoint of the JetStream API, such as "STREAM.INFO.ORDERS", with a formatted body.
func API(endpoint, format string, args ...any) Request {
	return Request{Subject: "$JS.API." + endpoint, Body: fmt.Appendf(nil, format, args...)}
}

// Header returns the header block with fields such as "Nats-Msg-Id: 7", or nil without any.
func Header(fields ...string) []byte {
	if len(fields) == 0 {
		return nil
	}
	return []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
}

// Decode reads the JSON of an answer into result. It reports false if a is nil, is a status, or has another payload.
func (a *Answer) Decode(result any) bool {
	return a != nil && a.Status == 0 && json.Unmarshal(a.Payload, result) == nil
}

// Succeeded reports whether a, which may be nil, is a response of JetStream without an error, or with one of the expected error codes.
func (a *Answer) Succeeded(expected ...int) bool {
	var result struct{ Error *response.Error }
	return a.Decode(&result) && (result.Error == nil || slices.Contains(expected, result.Error.ErrCode))
}

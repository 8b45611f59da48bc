// Package features has the scenarios that each use one feature of the server, such as batches, schedules or backups. Each begins with its
// row, and draws, runs and judges itself, beside the operations whose history is checked for linearizability. They share the helpers
// for requests in this file and in script.go.
package features

import (
	"encoding/json"
	"strings"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// retryNanos is how long to wait before something is tried again.
const retryNanos = second / 2

// ackOf parses an answer and reports false if it is not a JetStream response.
func ackOf(a *scenario.Answer) (result response.Result, ok bool) {
	ok = a != nil && a.Status == 0 && json.Unmarshal(a.Payload, &result) == nil
	return result, ok
}

func refused(a *scenario.Answer) bool {
	result, ok := ackOf(a)
	return !ok || result.Error != nil
}

// conclusive reports whether the answer to a direct get is a message or "not found". An error says nothing about the message.
func conclusive(a *scenario.Answer) bool { return a.Status == 0 || a.Status == 404 }

// ensure returns a step that repeats an idempotent API request until it succeeds. The step never ends on a damaged single server.
func ensure(client scenario.Client, subject, format string, args ...any) func(done func()) {
	return func(done func()) {
		client.Go(func() {
			client.Ensure(scenario.API(subject, format, args...))
			done()
		})
	}
}

// ensureStream returns a step that creates a stream for the subjects below its name. options are JSON members, each after a comma.
func ensureStream(client scenario.Client, p *plan.Plan, name, options string) func(done func()) {
	return ensure(client, "STREAM.CREATE."+name, `{"name":%q,"subjects":["%[1]s.>"],"allow_direct":true,"num_replicas":%d%s}`,
		name, p.SafeReplicas(), options)
}

// ensureConsumer returns a step that creates the durable consumer "STREAM.NAME" with explicit acks. options are as for ensureStream.
func ensureConsumer(client scenario.Client, consumer string, ackWaitNanos int64, options string) func(done func()) {
	stream, name, _ := strings.Cut(consumer, ".")
	return ensure(client, "CONSUMER.DURABLE.CREATE."+consumer,
		`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit","max_ack_pending":-1,"ack_wait":%d%s}}`,
		stream, name, ackWaitNanos, options)
}

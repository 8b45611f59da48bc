// Package bystander judges that a fault of one stream, or of one server of three, costs the other streams nothing.
//
// Unlike package progress, it brings a load and repeats nothing: each publish must be acknowledged promptly, with the next sequence.
// The scenario starts it once the stream has a leader that the fault does not touch.
package bystander

import (
	"encoding/json"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// Harmed is the class of its findings.
const Harmed = "bystander-harmed"

// promptly is how long a publish may take. It is less than an election.
const promptly = 500 * time.Millisecond

// Load is what one client publishes to a stream that no other client writes.
type Load struct {
	Subject         string
	Messages, Bytes int
	// Pause is the time between an acknowledgement and the next publish.
	Pause time.Duration
}

// Watch publishes the load, whatever it finds, and calls done.
func Watch(client scenario.Client, load Load, done func()) {
	request := scenario.Request{Subject: load.Subject, Body: make([]byte, load.Bytes), Wait: int64(promptly)}
	var acks scenario.Acks
	var publish func(remaining int, last uint64)
	publish = func(remaining int, last uint64) {
		if remaining == 0 {
			done()
			return
		}

		client.Once(request, func(a *scenario.Answer) {
			var ack response.Result
			switch {
			case a == nil:
				client.Wrong(Harmed, "a publish to %s has had no answer for %v, though the fault is elsewhere", load.Subject, promptly)
			case json.Unmarshal(a.Payload, &ack) != nil || !acks.Stored(client, a):
				client.Wrong(Harmed, "a publish to %s is refused, though the fault is elsewhere: %s%s", load.Subject, a.Header, a.Payload)
			case last != 0 && ack.Seq != last+1:
				client.Wrong(Harmed, "a publish to %s has got sequence %d after %d", load.Subject, ack.Seq, last)
			}
			client.At(client.Now()+int64(load.Pause), func() { publish(remaining-1, ack.Seq) })
		})
	}
	client.WhenReady(func() { publish(load.Messages, 0) })
}

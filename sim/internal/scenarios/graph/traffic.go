package graph

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
)

// An owner takes one step after the other, so its changes would meet a stream at rest. In a graph with a focus, messages are on their way.

// hesitate waits for a time between that of a frame and that of several commits.
func (o *owner) hesitate(r *keyed.Rand) {
	o.client.Sleep(time.Duration(r.LogBetween(100, 50_000)) * time.Microsecond)
}

// upstream returns the nearest owner whose stream takes publishes, following first links from o on.
func (o *owner) upstream() *owner {
	for o.stream != nil && len(o.stream.config().Subjects) == 0 && len(o.stream.links) > 0 {
		o = o.stream.links[0].origin
	}
	return o
}

// inject publishes a message and asks for no acknowledgement. To the owner that is like a publish of its own that comes late.
func (o *owner) inject(key string) {
	m := o.graph.newMessage(o.name + "." + key + ".x")
	o.client.Publish(request{Subject: m.subject, Body: fmt.Append(nil, m.id)})
}

// trickle injects a few messages that are bound for the owner's stream, one soon after the other.
func (o *owner) trickle(r *keyed.Rand) {
	entries := []*owner{o.upstream()}
	for _, l := range o.stream.links {
		entries = append(entries, l.origin.upstream())
	}

	for range r.Between(1, 4) {
		keyed.Pick(r, entries...).inject(keyed.Pick(r, keys...))
		o.hesitate(r)
	}
}

// amidTraffic takes a step that changes something. An update gets publishes, copying and deliveries around it.
func (o *owner) amidTraffic(a action, r *keyed.Rand) {
	ofStream := slices.Contains([]string{"update", "retention", "sources", "reselect", "subjects", "mirror"}, a.name)
	ofConsumer := slices.Contains([]string{"add-consumer", "update-consumer", "delete-consumer"}, a.name)
	if o.graph.spec.Focus == "" || !(ofStream || ofConsumer) || r.Chance(400) {
		a.run(o, r)
		return
	}

	parts := append(o.drawPublishes(r), func() { a.run(o, r) })
	if len(o.stream.links) > 0 {
		parts = append(parts, func() { o.trickle(r) })
	}
	if ofStream && len(o.stream.living()) > 0 {
		parts = append(parts, func() { o.fetch(r) })
	}

	for i, part := range parts {
		parts[i] = func() {
			o.hesitate(r)
			part()
		}
	}
	o.client.All(parts...)
}

// outrunBackup mostly sends messages that the backup may lack and the copies may get, so that the restored stream is behind its copies.
func (o *owner) outrunBackup(r *keyed.Rand) {
	// A copy does not go back for a message that a limit had removed when it passed, and that the backup brings back.
	v := o.stream.config()
	displaces := v.MaxMsgs > 0 || v.MaxPerSubject > 0 || v.MaxBytes > 0 || v.MaxAge > 0
	if o.graph.spec.Focus == "" || displaces || r.Chance(400) {
		return
	}
	o.trickle(r)
}

package lists

import (
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/scenario"
)

// The error codes with which a repeated write says that an earlier attempt has succeeded.
const (
	consumerNotFound  = 10014
	sequenceNotFound  = 10043
	deleteFailed      = 10057
	wrongLastSequence = 10071
)

const (
	deleteMarker = "KV-Operation: DEL"
	purgeMarker  = "KV-Operation: PURGE"
	rollup       = "Nats-Rollup: sub"
)

// message is one that the bucket has stored.
type message struct {
	seq              uint64
	subject, payload string
	marker           bool
}

// bucket is the only writer of a stream. It repeats each write until that has taken effect, and no write can take effect twice. So
// between two writes, it knows exactly what the stream holds.
type bucket struct {
	client         scenario.Client
	stream, prefix string
	// history is max_msgs_per_subject, or 0 for no limit.
	history int
	// written has all messages by sequence, from 1 on. stored has those that have not been removed.
	written, stored []message
}

func (b *bucket) create(replicas int) {
	const config = `{"name":%q,"subjects":["%s>"],"max_msgs_per_subject":%d,"allow_rollup_hdrs":true,"num_replicas":%d}`
	b.client.Ensure(scenario.API("STREAM.CREATE."+b.stream, config, b.stream, b.prefix, b.history, replicas))
}

func (b *bucket) put(key string, padding int, fields ...string) {
	last := len(b.written)
	m := message{
		seq: uint64(last + 1), subject: b.prefix + key, payload: fmt.Sprint(last+1, strings.Repeat(".", padding)),
		marker: slices.Contains(fields, deleteMarker) || slices.Contains(fields, purgeMarker),
	}
	b.written = append(b.written, m)
	header := scenario.Header(append(fields, fmt.Sprint("Nats-Expected-Last-Sequence: ", last))...)
	b.client.Ensure(scenario.Request{Subject: m.subject, Header: header, Body: []byte(m.payload)}, wrongLastSequence)

	older := b.matching(key)
	if slices.Contains(fields, rollup) {
		b.forget(older...)
	} else if b.history > 0 && len(older) == b.history {
		b.forget(older[0])
	}
	b.stored = append(b.stored, m)
}

func (b *bucket) erase(m message) {
	b.client.Ensure(scenario.API("STREAM.MSG.DELETE."+b.stream, `{"seq":%d}`, m.seq), sequenceNotFound, deleteFailed)
	b.forget(m)
}

// purge removes a key, which must never be written again.
func (b *bucket) purge(key string) {
	b.client.Ensure(scenario.API("STREAM.PURGE."+b.stream, `{"filter":%q}`, b.prefix+key))
	b.forget(b.matching(key)...)
}

func (b *bucket) forget(gone ...message) {
	b.stored = slices.DeleteFunc(b.stored, func(m message) bool { return slices.Contains(gone, m) })
}

// matching returns the stored messages of a key, or of a pattern that ends with ">".
func (b *bucket) matching(keys string) (found []message) {
	prefix, isPattern := strings.CutSuffix(b.prefix+keys, ">")
	for _, m := range b.stored {
		if m.subject == prefix || isPattern && strings.HasPrefix(m.subject, prefix) {
			found = append(found, m)
		}
	}
	return found
}

// lastPerSubject returns those messages that no later one of the same subject follows.
func lastPerSubject(messages []message) (lasts []message) {
	for i, m := range messages {
		if !slices.ContainsFunc(messages[i+1:], func(later message) bool { return later.subject == m.subject }) {
			lasts = append(lasts, m)
		}
	}
	return lasts
}

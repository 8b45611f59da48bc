package admit

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/index"
)

// holding returns a checker whose stream also holds messages with these payload sizes on the subject k.
func holding(t *testing.T, options string, sizes ...int) *Checker {
	t.Helper()
	c := newChecker(t, options)
	for _, size := range sizes {
		c.index.Add(c.index.Last()+1, []byte("k"), index.Attrs{Size: index.SizeOf(0, size)})
	}
	return c
}

func message(version rules.Version, subject, fields, payload string) *Message {
	p := &Message{Subject: []byte(subject), Payload: []byte(payload), Rules: version}
	if fields != "" {
		p.SetHeader([]byte("NATS/1.0\r\n" + fields + "\r\n\r\n"))
	}
	return p
}

const (
	deleteFields = "KV-Operation: DEL"
	purgeFields  = "KV-Operation: PURGE\r\nNats-Rollup: sub"
)

// TestFullStreamAdmitsWhatNeedsNoRoom uses streams that hold the given messages, and 31 bytes on another subject. A message on k takes 31 bytes
// more than its payload. The previous version refuses every one of these messages.
func TestFullStreamAdmitsWhatNeedsNoRoom(t *testing.T) {
	const history = `"max_msgs_per_subject":5,`
	const lock, renewalFields = `"max_msgs_per_subject":1,"max_bytes":63`, "Nats-Expected-Last-Subject-Sequence: 2"
	padding := "\r\nPad: " + strings.Repeat("x", MarkerBytesMax)
	for _, c := range []struct {
		name, limits             string
		stored                   []int
		subject, fields, payload string
		admitted                 bool
	}{
		{name: "rollup at max_msgs", limits: `"max_msgs":2`, stored: []int{0}, subject: "k", fields: "Nats-Rollup: sub", admitted: true},
		{name: "rollup of nothing", limits: `"max_msgs":2`, stored: []int{0}, subject: "new", fields: "Nats-Rollup: sub"},
		{name: "rollup of several", limits: `"max_bytes":1`, stored: []int{10, 10}, subject: "k", fields: "Nats-Rollup: sub", admitted: true},
		{name: "rollup that grows", limits: `"max_bytes":1`, stored: []int{10}, subject: "k", fields: "Nats-Rollup: sub"},
		{name: "rollup of all", limits: `"max_bytes":1`, stored: []int{10}, subject: "new", fields: "Nats-Rollup: all", admitted: true},
		{name: "larger value that fits", limits: `"max_msgs_per_subject":1,"max_bytes":63`, stored: []int{0}, subject: "k", payload: "x", admitted: true},
		{name: "larger value", limits: `"max_msgs_per_subject":1,"max_bytes":63`, stored: []int{0}, subject: "k", payload: "xx"},
		{name: "renewal", limits: lock, stored: []int{1}, subject: "k", fields: renewalFields, payload: "x", admitted: true},
		{name: "renewal with a large value", limits: lock, stored: []int{1}, subject: "k", fields: renewalFields, payload: padding},
		{name: "renewal that adds to a history", limits: history + `"max_bytes":63`, stored: []int{1}, subject: "k", fields: renewalFields},
		{name: "delete at max_msgs", limits: history + `"max_msgs":2`, stored: []int{0}, subject: "k", fields: deleteFields, admitted: true},
		{name: "delete at max_bytes", limits: history + `"max_bytes":62`, stored: []int{0}, subject: "k", fields: deleteFields, admitted: true},
		{name: "delete of no key", limits: history + `"max_bytes":62`, stored: []int{0}, subject: "new", fields: deleteFields},
		{name: "delete with a value", limits: history + `"max_bytes":62`, stored: []int{0}, subject: "k", fields: deleteFields, payload: "x"},
		{name: "delete with a large header", limits: history + `"max_bytes":62`, stored: []int{0}, subject: "k", fields: deleteFields + padding},
		{name: "delete outside a bucket", limits: `"max_bytes":62`, stored: []int{0}, subject: "k", fields: deleteFields},
		{name: "delete beyond the overdraft", limits: history + `"max_bytes":62`, stored: []int{overdraftBytesMin}, subject: "k", fields: deleteFields},
		{name: "purge of a small value", limits: history + `"max_bytes":62`, stored: []int{0}, subject: "k", fields: purgeFields, admitted: true},
		{name: "purge beyond the overdraft", limits: history + `"max_bytes":62`, stored: []int{overdraftBytesMin}, subject: "a", fields: purgeFields, admitted: true},
	} {
		for _, version := range []rules.Version{rules.V8, rules.Latest} {
			checker := holding(t, `"discard":"new","allow_rollup_hdrs":true,`+c.limits, c.stored...)
			single := checker.Admit(message(version, c.subject, c.fields, c.payload))
			inBatch := checker.Atomic(message(version, c.subject, c.fields, c.payload), &Batch{})
			want := jsapi.CodeStreamStoreFailed
			if c.admitted && version == rules.Latest {
				want = 0
			}
			if codeOf(single) != want || codeOf(inBatch) != want {
				t.Errorf("%s, version %v: %v; in a batch: %v", c.name, version, single, inBatch)
			}
		}
	}
}

func TestBatchDisplacesEachMessageOnce(t *testing.T) {
	for _, first := range []*Message{message(rules.Latest, "k", "", ""), message(rules.Latest, "a", "Nats-Rollup: all", "")} {
		checker := holding(t, `"discard":"new","allow_rollup_hdrs":true,"max_msgs_per_subject":1,"max_bytes":162`, 100)
		var batch Batch
		if err := checker.Atomic(first, &batch); err != nil {
			t.Fatalf("first message on %s: %v", first.Subject, err)
		}
		if checker.Atomic(message(rules.Latest, "k", "", strings.Repeat("x", 100)), &batch) == nil {
			t.Errorf("after a message on %s, the value of k has made room a second time", first.Subject)
		}
	}
}

func TestGrowthAllowsForMessagesThatAreAhead(t *testing.T) {
	const size = 131
	many := make([]int, LookaheadMax+1)
	for i := range many {
		many[i] = 100
	}
	for _, c := range []struct {
		limits string
		stored []int
		ahead  int
		want   uint64
	}{
		{limits: `"max_msgs_per_subject":2`, stored: []int{100, 40}, ahead: 0, want: 0},
		{limits: `"max_msgs_per_subject":2`, stored: []int{100, 40}, ahead: 1, want: 60},
		{limits: `"max_msgs_per_subject":1`, stored: []int{100}, ahead: 10 * LookaheadMax, want: 0},
		{limits: `"max_msgs_per_subject":257`, stored: many, ahead: LookaheadMax - 1, want: 0},
		{limits: `"max_msgs_per_subject":257`, stored: many, ahead: LookaheadMax, want: size},
		{limits: `"max_msgs":2`, stored: []int{100}, ahead: 0, want: 100},
		{limits: `"max_bytes":200`, stored: []int{100}, ahead: 0, want: 0},
		{limits: `"max_bytes":270`, stored: []int{100}, ahead: 0, want: 100},
	} {
		got := holding(t, c.limits, c.stored...).Growth(message(rules.Latest, "k", "", ""), size, c.ahead)
		if got.Bytes != c.want {
			t.Errorf("{%s} with %d stored and %d ahead: grows by %d bytes, want %d", c.limits, len(c.stored), c.ahead, got.Bytes, c.want)
		}
	}
}

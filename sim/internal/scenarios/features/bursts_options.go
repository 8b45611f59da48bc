package features

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/keyed"
)

// The object store has the subjects below burstBucket.
const (
	burstStore  = "OBJ_bursts"
	burstBucket = "$O.bursts"
	burstChunks = burstBucket + ".C."
)

// drawStream draws the configuration of the stream, and the subjects of its messages or objects.
func (b *bursts) drawStream(r *keyed.Rand) {
	prefix := b.spec.Name
	all := prefix + ".>"
	if b.kind == burstObjects {
		b.spec.Name = burstStore
		prefix = burstBucket + ".M"
		all = burstBucket + ".>"
	}
	subjects := r.Between(1, 3)
	if b.kind == burstWorkers {
		subjects = keyed.Pick(r, 1, 3, 8, 18) // last_per_subject needs more of them
	}
	for _, token := range "abcdefghijklmnopqr"[:subjects] {
		b.subjects = append(b.subjects, prefix+"."+string(token))
	}

	b.config = object{
		"name": b.spec.Name, "subjects": []string{all}, "num_replicas": b.spec.Replicas, "storage": "file", "retention": "limits",
		"allow_atomic": true, "allow_msg_counter": b.kind == burstCounters, "allow_msg_ttl": b.kind != burstCounters,
	}
	// A single server keeps no log of a memory stream, so the oracle could not follow it.
	if b.spec.Replicas > 1 && r.Chance(300) {
		b.config["storage"] = "memory"
	}
	if b.kind == burstQueue || b.kind == burstWorkers {
		b.config["retention"] = keyed.Pick(r, "limits", "limits", "interest", "workqueue")
	}
	if b.copies() {
		b.drawCopy(r)
	}
	b.drawLimits(r)
}

// fewSteps draws a duration that ends between two of the next bursts, or outlasts all of them.
func (b *bursts) fewSteps(r *keyed.Rand) int64 {
	return millis(b.stepMillis*keyed.Pick(r, 1, 1, 2, 4, 30) + b.stepMillis/2)
}

// drawLimits draws the limits of random-config, and adapts them to the bursts.
func (b *bursts) drawLimits(r *keyed.Rand) {
	b.limit(r)

	c := b.config
	window := min(b.fewSteps(r), b.fewSteps(r))
	c["duplicate_window"] = window
	c["max_age"] = window * keyed.Pick[int64](r, 0, 0, 0, 1, 2)
	c["max_msg_size"] = keyed.Pick(r, -1, -1, 120)
	switch {
	case b.kind == burstObjects:
		c["allow_rollup_hdrs"] = true
	case b.kind == burstCounters:
		c["discard"] = "old" // no other policy is allowed
		c["discard_new_per_subject"] = false
	case b.kind == burstLog && r.Chance(700): // refusals would keep most IDs out of the window
		c["discard"] = "old"
		c["discard_new_per_subject"] = false
	case r.Chance(400), b.kind == burstWorkers && r.Chance(500): // tight limits would keep long queues from forming
		c["max_msgs"], c["max_bytes"], c["max_msgs_per_subject"] = -1, -1, -1
		c["discard_new_per_subject"] = false
	}
	if b.copies() {
		b.adaptLimitsToCopy(r)
	}
}

func (b *bursts) changeLimits(r *keyed.Rand) {
	b.drawLimits(r)
	b.api("STREAM.UPDATE."+b.spec.Name, b.config, nil)
}

// burstField is a header field, and the share of the messages that have it.
type burstField struct {
	name     string
	perMille int
	value    func(*keyed.Rand) any
}

// drawFields decides how often each header field is used.
func (b *bursts) drawFields(r *keyed.Rand) {
	oneOf := func(values ...any) func(*keyed.Rand) any {
		return func(r *keyed.Rand) any { return keyed.Pick(r, values...) }
	}
	recentSeq := func(r *keyed.Rand) any { return b.recentSeq(r) }
	optional := func(perMille int) int { return perMille * keyed.Pick(r, 0, 0, 1, 5) }

	if b.kind == burstWorkers { // conditions would refuse too many messages
		b.fields = []burstField{
			{name: "Nats-Rollup", perMille: optional(10), value: oneOf("sub", "sub", "all")},
			{name: "Padding", perMille: 400, value: func(r *keyed.Rand) any { return strings.Repeat("x", r.LogBetween(1, 400)) }},
		}
		return
	}

	withID := optional(200)
	if b.kind == burstLog {
		withID = 950
	}
	b.fields = []burstField{
		{name: "Nats-Msg-Id", perMille: withID, value: b.drawID},
		{name: "Nats-TTL", perMille: optional(100), value: oneOf("1s", "2s", "never")},
		{name: "Nats-Rollup", perMille: optional(30), value: oneOf("sub", "sub", "sub", "all")},
		{name: "KV-Operation", perMille: optional(50), value: oneOf("DEL", "PURGE")},
		{name: "Nats-Expected-Stream", perMille: optional(10), value: oneOf(b.spec.Name, "OTHER")},
		{name: "Nats-Expected-Last-Sequence", perMille: optional(20), value: recentSeq},
		{name: "Nats-Expected-Last-Subject-Sequence", perMille: optional(40), value: recentSeq},
		{name: "Nats-Expected-Last-Msg-Id", perMille: optional(20), value: func(r *keyed.Rand) any { return b.ids - r.Below(3) }},
	}
}

// drawHeader returns the header lines of a message.
func (b *bursts) drawHeader(r *keyed.Rand) (lines string) {
	for _, field := range b.fields {
		if r.Chance(field.perMille) {
			lines += fmt.Sprintf("%s: %v\r\n", field.name, field.value(r))
		}
	}
	return lines
}

// drawID returns a new message ID, or one of the last few bursts. That one may be within the duplicate window or just beyond it.
func (b *bursts) drawID(r *keyed.Rand) any {
	// The first message of a burst is special, because it meets whatever has expired since the last burst.
	reusedPerMille := 200
	if b.unanswered == 0 {
		reusedPerMille = 800
	}
	if r.Chance(reusedPerMille) {
		return b.ids - r.Below(min(b.ids, 80)+1)
	}
	b.ids++
	return b.ids
}

// putConsumer creates or updates one of two pull consumers. It uses Weir's own options far more often than random-config does.
func (b *bursts) putConsumer(r *keyed.Rand) {
	name := keyed.Pick(r, "c1", "c2")
	config := object{
		"durable_name": name, "ack_policy": "explicit", "deliver_policy": "all", "ack_wait": b.fewSteps(r),
		"max_deliver": keyed.Pick(r, -1, -1, 1, 2, 3), "max_ack_pending": keyed.Pick(r, 1000, 1000, 2, 6), "headers_only": r.Chance(200),
	}
	switch before, updates := b.consumers[name]; {
	case updates: // these cannot be changed
		config["ack_policy"] = before["ack_policy"]
		config["deliver_policy"] = before["deliver_policy"]
	case b.config["retention"] != "workqueue":
		config["ack_policy"] = keyed.Pick(r, "explicit", "explicit", "explicit", "explicit", "all", "none")
		config["deliver_policy"] = keyed.Pick(r, "all", "all", "new", "last", "last_per_subject")
	}

	filters := slices.Clone(b.subjects)
	if len(filters) > 1 && r.Chance(400) {
		omitted := r.Below(len(filters))
		filters = slices.Delete(filters, omitted, omitted+1)
	}
	filtered := r.Chance(700) || config["deliver_policy"] == "last_per_subject"
	if filtered {
		config["filter_subjects"] = filters
	}

	if config["ack_policy"] == "explicit" {
		allowsBackOff := config["max_deliver"] == -1 || config["max_deliver"] == 3
		if allowsBackOff && r.Chance(400) {
			config["backoff"] = []int64{b.fewSteps(r), b.fewSteps(r)}
		}
		options := drawSwitches(r, config)
		if filtered && b.kind != burstCounters && r.Chance(500) {
			options["weir.dead_letter_subject"] = b.subjects[0] + ".dead"
		}
		config["metadata"] = options
	}

	request := object{"stream_name": b.spec.Name, "config": config}
	b.api("CONSUMER.CREATE."+b.spec.Name+"."+name, request, func(json.RawMessage) { b.consumers[name] = config })
}

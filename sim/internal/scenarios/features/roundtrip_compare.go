package features

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"weir/model/header"
	"weir/sim/world"
)

// expires reports whether time alone may add or remove messages.
func (v *view) expires() bool {
	c := &v.Config
	return c.MaxAge > 0 || c.TTL || c.Schedules || slices.ContainsFunc(v.consumers, func(c consumerInfo) bool {
		return c.mayAdvance() && c.options().Metadata["weir.dead_letter_subject"] != ""
	})
}

// mqttMayHaveExpired reports whether an MQTT session or message may have expired since the backup began.
func (t *trip) mqttMayHaveExpired() bool {
	return t.mqttDeadline != 0 && t.clocks.MayHavePassed(t.mqttDeadline-world.Epoch, t.client.Now())
}

// compare returns how the restored stream differs from the original, or "".
func (t *trip) compare(after *view) string {
	before := t.before
	original, _ := before.archive.read()
	restored, _ := after.archive.read()
	want, got := original.messages, restored.messages
	// A stream whose origin is still there goes on copying, and may make room for that.
	copies := t.abroad && before.hasExternalOrigin()
	overtaken := copies && (after.State.Last > before.State.Last || len(got) > 0 && got[len(got)-1].seq > before.State.Last)
	for _, m := range got {
		at, found := slices.BinarySearchFunc(want, m.seq, bySequence)
		if found && want[at] != m || !found && m.seq <= before.State.Last {
			return fmt.Sprintf("it has the message %+.40v", m)
		}
	}
	// A consumer that ends or advances may release messages, unless the stream keeps them regardless. If the backup has no consumers, that
	// can happen only in the original, between its state and its archive.
	releases := (t.withConsumers || slices.Equal(want, got)) && before.Config.Retention != "limits" &&
		slices.ContainsFunc(before.consumers, func(c consumerInfo) bool { return c.mayEnd() || c.options().DeliverSubject != "" })
	unchanged := before.State == after.State && slices.Equal(want, got)
	expires := before.expires() || t.mqttMayHaveExpired()
	if !unchanged && !expires && !releases && !overtaken {
		return fmt.Sprintf("it has %+v and %d messages in its archive, want %+v and %d", after.State, len(got), before.State, len(want))
	}
	for _, m := range want {
		if _, found := slices.BinarySearchFunc(got, m.seq, bySequence); !found && !t.mayHaveLeft(m, after) && !keyExpired(m, want, got) {
			return fmt.Sprintf("it lacks the message %+.40v", m)
		}
	}

	for i, source := range before.Sources {
		seq := after.Sources[i].Seq
		beginsAsConfigured := seq == 0 && !t.hasCopied(&source, want)
		if seq != source.Seq && !beginsAsConfigured && before.State.Last == after.archive.LastSeq && !copies {
			return fmt.Sprintf("it goes on after sequence %d of its source %s, want %d", seq, source.Name, source.Seq)
		}
	}
	if !t.withConsumers {
		return ""
	}
	// The state was read before the consumers, and the archive after them.
	still := unchanged && uint64(len(want)) == before.State.Messages && after.archive.LastSeq == before.State.Last
	for i := range before.consumers {
		if difference := t.compareConsumer(&before.consumers[i], after, still, want); difference != "" {
			return difference
		}
	}
	return ""
}

func bySequence(m archived, seq uint64) int { return cmp.Compare(m.seq, seq) }

// mayHaveLeft reports whether a timer, a newer message or a consumer accounts for the absence of a message from the restored stream.
func (t *trip) mayHaveLeft(m archived, after *view) bool {
	c := &t.before.Config
	tooOld := c.MaxAge > 0 && t.clocks.MayHavePassed(m.time-world.Epoch+int64(c.MaxAge), t.client.Now())
	hasTimer := strings.Contains(m.header, "Nats-TTL:") || strings.Contains(m.header, "Nats-Schedule:")

	makesRoom := c.MaxMsgs > 0 || c.MaxPerSubject > 0 || c.MaxBytes > 0 || c.Rollups
	displaced := makesRoom && after.archive.LastSeq > t.before.archive.LastSeq

	releases := func(c consumerInfo) bool { return (c.mayEnd() || c.mayAdvance()) && c.selects(m) }
	released := t.withConsumers && c.Retention != "limits" && slices.ContainsFunc(t.before.consumers, releases)
	return tooOld || hasTimer || t.mqttMayHaveExpired() || displaced || released
}

// keyExpired reports whether a message is in the history of a key whose last value has a TTL, and is missing from the restored bucket too.
// When a key expires, its history goes with it. want and got are the messages of the original and of the restored stream.
func keyExpired(m archived, want, got []archived) bool {
	last := m
	for _, later := range want {
		if later.subject == m.subject {
			last = later
		}
	}
	_, lastIsThere := slices.BinarySearchFunc(got, last.seq, bySequence)
	return strings.HasPrefix(m.subject, "$KV.") && strings.Contains(last.header, "Nats-TTL:") && !lastIsThere
}

// hasCopied reports whether a source is known to have come to its position by copying a message. That of a work queue or interest stream may
// have begun there, after it was added again.
//
// No other position is compared, because a restored source that has copied nothing starts as it is configured. The scenario "graph" checks
// such sources by their messages.
func (t *trip) hasCopied(source *originInfo, messages []archived) bool {
	name := source.IndexName()
	alwaysLimits := t.retentions[source.Name] == "limits" && !t.world.Invariants.WasQueue(source.Name)
	return alwaysLimits && slices.ContainsFunc(messages, func(m archived) bool {
		field := header.Get([]byte(m.header), header.StreamSource)
		from, seq, ok := header.ParseSource(field)
		// An earlier stream of that name had the same sequences.
		ofPresentOrigin := strings.HasSuffix(string(field), t.identities[source.Name])
		return ok && seq == source.Seq && string(from) == name && ofPresentOrigin
	})
}

// compareConsumer returns how a consumer differs in the restored stream, or "". still says that no message has come or gone.
func (t *trip) compareConsumer(c *consumerInfo, after *view, still bool, messages []archived) string {
	o := c.options()
	at := slices.IndexFunc(after.consumers, func(restored consumerInfo) bool { return restored.Name == c.Name })
	mayExpire := o.Inactive > 0 && t.clocks.MayHavePassed(int64(o.Inactive), t.client.Now())
	switch {
	case o.Sourcing, at < 0 && mayExpire:
		return ""
	case at < 0:
		return "it lacks consumer " + c.Name
	}

	restored := &after.consumers[at]
	if !sameOptions(c.Config, restored.Config) {
		return fmt.Sprintf("consumer %s has the configuration %s, want %s", c.Name, restored.Config, c.Config)
	}

	// A reset can move a consumer beyond the end of its stream. A restore moves it back to the end, or to its configured start. It trusts
	// no position beyond the last message, and errs towards delivering.
	end := max(t.before.archive.LastSeq+1, o.StartSeq) - 1
	want := c.consumerProgress
	want.Delivered.Stream = min(want.Delivered.Stream, end)
	want.AckFloor.Stream = min(want.AckFloor.Stream, end)

	// A copy resets the consumer that it names whenever it connects.
	wentBack := restored.AckFloor.Stream < want.AckFloor.Stream && o.AckPolicy != "flow_control"
	rests := still && !c.mayAdvance() && !c.mayWaitForUnselected(messages)
	if wentBack || rests && !restored.continues(want) {
		return fmt.Sprintf("consumer %s is at %+v, want %+v", c.Name, restored.consumerProgress, want)
	}
	return ""
}

// sameOptions compares two configurations of a consumer, except for the number of replicas. A name that the server chose appears
// only in the restored one.
func sameOptions(a, b json.RawMessage) bool {
	var first, second object
	if json.Unmarshal(a, &first) != nil || json.Unmarshal(b, &second) != nil {
		return false
	}
	for _, option := range []string{"num_replicas", "name"} {
		delete(first, option)
		delete(second, option)
	}
	return reflect.DeepEqual(first, second)
}

package oracle_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/oracle"
)

// oneOf draws one of the values; the first is the simplest.
func oneOf[V any](t *rapid.T, label string, values ...V) V {
	return rapid.SampledFrom(values).Draw(t, label)
}

func drawConfig(t *rapid.T) *jsapi.StreamConfig {
	c := &jsapi.StreamConfig{
		Name: "S", Subjects: []string{"S.>"},
		Retention:         oneOf(t, "retention", jsapi.LimitsRetention, jsapi.InterestRetention, jsapi.WorkQueueRetention),
		Storage:           oneOf(t, "storage", jsapi.FileStorage, jsapi.MemoryStorage),
		Discard:           oneOf(t, "discard", jsapi.DiscardOld, jsapi.DiscardNew),
		MaxMsgs:           oneOf[int64](t, "max_msgs", -1, 1, 4, 9),
		MaxBytes:          oneOf[int64](t, "max_bytes", -1, -1, 150, 400),
		MaxMsgsPerSubject: oneOf[int64](t, "max_msgs_per_subject", -1, 1, 2, 3),
		MaxMsgSize:        oneOf[int32](t, "max_msg_size", -1, -1, 30, 90),
		MaxAge:            oneOf(t, "max_age", 0, 0, 10*time.Second),
		DuplicateWindow:   oneOf(t, "duplicate_window", 0, 5*time.Second),
		AllowRollup:       oneOf(t, "allow_rollup", true, false),
		DenyDelete:        oneOf(t, "deny_delete", false, false, false, true),
		Replicas:          oneOf(t, "replicas", 1, 3),
		FirstSeq:          oneOf[uint64](t, "first_seq", 0, 0, 50, 1000, 65500),
	}
	if oneOf(t, "mirror", false, false, false, true) {
		c.Mirror, c.Subjects, c.FirstSeq, c.DuplicateWindow = &jsapi.StreamSource{Name: "O"}, nil, 0, 0
	}
	c.AllowAtomic = c.Mirror == nil && oneOf(t, "allow_atomic", true, true, true, false)
	c.AllowBatched = c.Mirror == nil && oneOf(t, "allow_batched", true, true, true, false)
	if c.Mirror == nil && oneOf(t, "sources", false, false, true) {
		c.Sources = []*jsapi.StreamSource{{Name: "O"}, {Name: "O", FilterSubject: "S.a"}}
	}
	drawTransforms(t, c)
	if c.Mirror == nil && c.Sources == nil && c.Discard == jsapi.DiscardOld {
		c.AllowMsgSchedules = oneOf(t, "allow_msg_schedules", false, true)
	}
	c.AllowMsgTTL = oneOf(t, "allow_msg_ttl", true, true, false)
	if c.AllowMsgTTL && c.Mirror == nil {
		c.SubjectDeleteMarkerTTL = oneOf(t, "subject_delete_marker_ttl", 0, 0, 2*time.Second, 5*time.Second)
	}
	if !c.AllowRollup {
		c.DenyPurge = oneOf(t, "deny_purge", false, false, true)
	}
	if c.Discard == jsapi.DiscardNew && c.MaxMsgsPerSubject > 0 {
		c.DiscardNewPerSubject = oneOf(t, "discard_new_per_subject", false, true)
	}
	return c
}

// drawTransforms has the stream rename messages and publish them again, now and then.
func drawTransforms(t *rapid.T, c *jsapi.StreamConfig) {
	transforms := []jsapi.SubjectTransform{
		{Source: "S.*", Destination: "S.$1.b"}, {Source: "S.a.>", Destination: "S.>"}, {Source: "S.*.*", Destination: "T.$2.$1"},
		{Source: ">", Destination: "S.x.>"}, {Source: "S.b", Destination: "S.a"},
	}
	if oneOf(t, "transform", false, false, false, true) {
		transform := rapid.SampledFrom(transforms).Draw(t, "subject_transform")
		c.SubjectTransform = &transform
	}
	if c.Mirror != nil {
		c.Mirror.SubjectTransforms = oneOf(t, "mirror transforms", nil, nil, transforms[:2], transforms[2:3])
	}
	if oneOf(t, "republish", false, false, true) {
		republish := oneOf(t, "republished", jsapi.Republish{Destination: "R.>"}, jsapi.Republish{Source: "S.*", Destination: "R.$1"},
			jsapi.Republish{Source: "S.b", Destination: "R"})
		c.Republish = &republish
	}
	if c.SubjectTransform != nil || c.Republish != nil {
		c.Metadata = c.Hiding(oneOf(t, "hidden", nil, []string{"S.b", "S.a.>"}, []string{"*.*", "T.>"})).Metadata
	}
}

// step draws one thing to do. Commands gather in a batch; time passes between batches.
// allSteps returns the steps of a run by their names.
func (r *machineRun) allSteps() map[string]func() {
	return map[string]func(){
		"publish": r.publish, "delete": r.delete, "purge": r.purge, "update": r.update, "tick": r.tick,
		"consumer": r.putConsumer, "delete consumer": r.deleteConsumer, "deliver": r.deliver, "ack": r.ack,
		"pause": r.pause, "flush": r.pass, "bulk": r.bulk, "checkpoint": func() { r.flush(); r.checkpoint() }, "restart": func() { r.flush(); r.restart() },
		"batch": r.atomicBatch, "fast": r.fastBatch, "schedule": r.schedule, "fire": r.fire,
		"reset": r.reset, "read": r.read, "archive": r.archive, "clock": r.stepClock,
		"same id": r.sameID, "ack together": r.ackTogether, "deliver all": r.deliverAll, "dead letters": r.deadLetters, "retry": r.retry,
		"sent": r.sent, "source": r.copySourceIfAny, "on credit": r.onCredit, "expedite": r.expedite,
		"ack copied": r.ackCopied, "search": r.searchInSteps, "damage": r.restartDamaged, "reuse ids": r.reuseIDs, "watch": r.watch,
		"skip": r.skip,
	}
}

func (r *machineRun) step() {
	if r.steps == nil {
		r.steps = r.allSteps()
	}
	ofSource := len(r.config.Sources) > 0 && oneOf(r.t, "of a source", false, true)
	names := []string{"publish", "publish", "publish", "publish", "publish", "deliver", "deliver", "deliver", "ack", "ack",
		"ack", "flush", "flush", "tick", "consumer", "consumer", "pause", "delete", "purge", "update", "delete consumer", "checkpoint", "restart", "bulk",
		"batch", "batch", "fast", "fast", "fast", "schedule", "schedule", "fire", "fire", "reset", "read", "read", "archive",
		"same id", "ack together", "deliver all", "search", "damage"}
	name := rapid.SampledFrom(append(names, r.often...)).Draw(r.t, "step")
	publishes := slices.Contains([]string{"publish", "batch", "fast", "schedule"}, name)

	switch {
	case ofSource && name == "publish":
		r.copySource()
	case publishes && r.config.Mirror != nil:
		r.copy()
	default:
		r.steps[name]()
	}
	if len(r.batch) >= 4 {
		r.flush()
	}
}

// pass applies the batch and lets time pass.
func (r *machineRun) pass() {
	r.flush()
	r.advance(oneOf(r.t, "pass", time.Nanosecond, time.Millisecond, 900*time.Millisecond, 3*time.Second, 6*time.Second))
}

func (r *machineRun) drawSubject() string {
	return "S." + oneOf(r.t, "subject", "a", "b", "a.b", "c.b", "c", "a.*")
}

func (r *machineRun) drawFilter() string {
	return oneOf(r.t, "filter", "S.>", "S.a", "S.b", "S.*", "S.*.b", "S.a.>", "S.none")
}

func (r *machineRun) drawSeq(label string) uint64 {
	return uint64(max(int(r.oracle.Last)+rapid.IntRange(-7, 2).Draw(r.t, label), 1))
}

func text(err *jsapi.Error, format string, args ...any) string {
	if err != nil {
		return fmt.Sprintf("error %d %q", err.ErrCode, err.Description)
	}
	return fmt.Sprintf(format, args...)
}

func (r *machineRun) drawHeader() string {
	header := oneOf(r.t, "start", "NATS/1.0\r\n", "NATS/1.0\r\n", "NATS/1.0 200 OK\r\n")
	n := oneOf(r.t, "fields", 0, 0, 1, 1, 2)
	if r.config.AllowMsgCounter && oneOf(r.t, "counts", true, true, true, true, false) {
		header += "Nats-Incr: " + oneOf(r.t, "incr", "1", "+1", "-3", "0", "99999999999999999999") + "\r\n"
		n = oneOf(r.t, "fields", 0, 0, 0, 0, 0, 1)
		if n == 0 {
			return header + "\r\n"
		}
	}
	for range n {
		seq := fmt.Sprint(r.drawSeq("expected") - 1)
		if last := r.oracle.LastBySubject(r.drawSubject()); last != nil && oneOf(r.t, "last", false, true) {
			seq = fmt.Sprint(last.Seq)
		}
		header += oneOf(r.t, "field",
			"Nats-Msg-Id: "+oneOf(r.t, "id", "i1", "i2", "i3", "i4"),
			"Nats-Msg-Id: "+oneOf(r.t, "id", "i5", "i6"),
			oneOf(r.t, "plain", "Plain: value", "Plain: value", "Weir-Dead-Letter-Reason: forged"),
			"Nats-TTL: "+oneOf(r.t, "ttl", "1s", "2", "4s", "1h", "never", "Never", "0", "00", "x", "1ms", "-1", "9223372036854775807", "9999999h"),
			"Nats-TTL: "+oneOf(r.t, "short ttl", "1", "3"),
			"KV-Operation: "+oneOf(r.t, "operation", "PURGE", "DEL"),
			"Nats-Expected-Last-Sequence: "+seq,
			"Nats-Expected-Last-Subject-Sequence: "+seq,
			"Nats-Expected-Last-Subject-Sequence-Subject: "+r.drawFilter(),
			"Nats-Expected-Stream: "+oneOf(r.t, "stream", "S", "T"),
			"Nats-Expected-Last-Msg-Id: "+oneOf(r.t, "last id", "i1", "i2", "i3"),
			"Nats-Rollup: "+oneOf(r.t, "rollup", "sub", "all", "ALL", "bad"),
			oneOf(r.t, "refused", "Nats-Incr", "Nats-Batch-Id", "Nats-Schedule", "Nats-Stream-Source")+": 1",
		) + "\r\n"
	}
	if n == 0 && oneOf(r.t, "no header", true, true, false) {
		return ""
	}
	return header + "\r\n"
}

func (r *machineRun) publish() {
	d := r.withInputs(r.asLease(oracle.Draft{Subject: r.drawSubject(), Header: r.drawHeader()}))
	r.publishMessage(d.Subject, d.Header, r.drawPayload(0, 1, 10, 40, 80))
}

func (r *machineRun) publishMessage(subject, header, payload string) {
	r.machine.Estimator().ScanLength([]byte(subject), []byte(header)) // a leader's estimate fills caches, which must not change any answer
	ack, err := r.oracle.Publish(r.now, subject, header, payload)
	r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(header), Payload: []byte(payload)},
		fmt.Sprintf("publish %s %q %d", subject, header, len(payload)), text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
}

// drawPayload draws a payload of one of the sizes. What is published to a counter has none, as a rule.
func (r *machineRun) drawPayload(sizes ...int) string {
	if r.config.AllowMsgCounter && oneOf(r.t, "empty", true, true, true, true, true, true, true, false) {
		return ""
	}
	return string(make([]byte, oneOf(r.t, "size", sizes...)))
}

// copy has a mirror copy: most often what comes next, sometimes what was copied, what is not next, or another stream.
func (r *machineRun) copy() {
	has := r.oracle.Copied
	if has.Incarnation == 0 || oneOf(r.t, "another", false, false, false, false, false, false, false, true) {
		next, before := has.Incarnation+uint64(rapid.IntRange(0, 1).Draw(r.t, "next")), has.Incarnation
		if oneOf(r.t, "stale", false, false, false, true) {
			before = uint64(rapid.IntRange(0, 2).Draw(r.t, "before"))
		}
		after := oneOf[uint64](r.t, "after", 0, 0, 3, has.Through+1, 500)
		args := command.FollowArgs{Incarnation: next, Previous: before, After: after, Continues: oneOf(r.t, "restored", false, false, true)}
		follow := r.oracle.Follow
		if args.Continues {
			follow = r.oracle.FollowRestored
		}
		r.do(args.Command(), fmt.Sprintf("follow %+v", args), text(follow(next, before, after), ""))
		return
	}
	incarnation := has.Incarnation + oneOf[uint64](r.t, "other", 0, 0, 0, 0, 0, 0, 0, 1)
	from := has.Through - min(has.Through, oneOf[uint64](r.t, "again", 0, 0, 0, 0, 0, 0, 1))
	m := oracle.Message{
		Seq: from + oneOf[uint64](r.t, "gap", 1, 1, 1, 1, 2, 3, 40, 0), Subject: r.drawSubject(), Header: r.drawHeader(),
		Payload: string(make([]byte, oneOf(r.t, "size", 0, 1, 10, 40, 80))),
		Time:    r.now + int64(oneOf(r.t, "written", -time.Hour, -time.Second, 0, time.Second)),
	}
	if strings.HasPrefix(m.Header, "NATS/1.0 ") {
		m.Header = "" // nothing is stored with a status
	}
	if oneOf(r.t, "nothing", false, false, false, false, false, false, true) {
		m = oracle.Message{Seq: m.Seq}
	}
	r.do(command.Command{
		Kind: command.Copy, Origin: command.Origin{Incarnation: incarnation, After: from, Seq: m.Seq, Time: m.Time},
		Subject: []byte(m.Subject), Header: []byte(m.Header), Payload: []byte(m.Payload),
	}, fmt.Sprintf("copy %d of %d behind %d: %s %q", m.Seq, incarnation, from, m.Subject, m.Header), text(r.oracle.Copy(incarnation, from, m), ""))
}

// lineages are those of new origins, of restored ones, of a mirror, and of one that names none.
var lineages = []string{"AAAAAAAA:9", "BBBBBBBB:9", "CCCCCCCC:9", "DDDDDDDD:9,AAAAAAAA:2", "EEEEEEEE:9,?:2", "FFFFFFFF:9;1f", ""}

// copySource has a stream copy one of its sources: as copy.
func (r *machineRun) copySource() {
	source := rapid.SampledFrom(r.config.Sources).Draw(r.t, "source").IndexName()
	has := r.oracle.Sourced[source]
	if has.Incarnation == 0 || oneOf(r.t, "another", false, false, false, false, false, r.config.AllowMsgCounter, true) {
		next, after := has.Incarnation+uint64(rapid.IntRange(0, 1).Draw(r.t, "next")), oneOf[uint64](r.t, "after", 0, 3)
		r.do(command.FollowSourceArgs{Source: source, Incarnation: next, Previous: has.Incarnation, After: after}.Command(),
			fmt.Sprintf("follow %d of %s behind %d", next, source, after), text(r.oracle.FollowSource(source, next, has.Incarnation, after), ""))
		if lineage := oneOf(r.t, "lineage", lineages...); lineage != "" {
			r.oracle.PutLineage(source, next, lineage)
			r.do(command.PutLineageArgs{Source: source, Incarnation: next, Lineage: lineage}.Command(), "lineage "+lineage, "")
		}
		return
	}
	from := has.Through - min(has.Through, oneOf[uint64](r.t, "again", 0, 0, 0, 0, 0, 0, 1))
	seq := from + oneOf[uint64](r.t, "gap", 1, 1, 2, 0)
	d := oracle.Draft{Subject: r.drawSubject(), Header: r.drawHeader(), Payload: "x"}
	if strings.HasPrefix(d.Header, "NATS/1.0 ") {
		d.Header = ""
	}
	if r.config.AllowMsgCounter && oneOf(r.t, "counted", true, true, true, true, true, true, false) {
		d.Header = fmt.Sprintf("NATS/1.0\r\nNats-Incr: 1\r\nNats-Stream-Source: %s %d > > S.%s\r\n\r\n", oneOf(r.t, "of", "O", "P"), seq, oneOf(r.t, "was", "a", "b"))
		if oneOf(r.t, "has sources", false, false, false, true) {
			d.Header = strings.TrimSuffix(d.Header, "\r\n") + "Nats-Counter-Sources: {}\r\n\r\n"
		}
		d.Payload = oneOf(r.t, "total", `{"val":"5"}`, `{"val":"-7"}`, `{"val":"88888888888888888888"}`, `{"val":"5"}`, `{`)
	}
	if oneOf(r.t, "nothing", false, false, false, false, true) {
		d = oracle.Draft{}
	}
	stamp := oneOf(r.t, "stamp", 10*int64(has.Incarnation), 10*int64(has.Incarnation), 5, 0)
	m := oracle.SourceMessage{Draft: d, Source: source, Incarnation: has.Incarnation, From: from, Seq: seq, Time: stamp}
	r.do(command.Command{
		Kind:    command.CopySource,
		Origin:  command.Origin{Source: []byte(source), Incarnation: has.Incarnation, After: from, Seq: seq, Time: stamp},
		Subject: []byte(d.Subject), Header: []byte(d.Header), Payload: []byte(d.Payload),
	}, fmt.Sprintf("copy %d of %s behind %d: %s %q", seq, source, from, d.Subject, d.Header),
		text(r.oracle.CopySource(r.now, m), ""))
}

func (r *machineRun) copySourceIfAny() {
	if len(r.config.Sources) > 0 {
		r.copySource()
	}
}

// bulk publishes enough to cross the borders of sections.
func (r *machineRun) bulk() {
	r.flush()
	if r.config.Mirror != nil {
		return
	}
	for i := range 50 {
		subject := fmt.Sprintf("S.bulk.%d", i%7)
		ack, err := r.oracle.Publish(r.now, subject, "", "")
		r.do(command.Command{Kind: command.Publish, Subject: []byte(subject)}, "publish "+subject,
			text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
	}
	r.flush()
}

func (r *machineRun) delete() {
	seq := r.drawSeq("delete")
	refusal := r.oracle.Erase(seq)
	r.do(command.DeleteMsgArgs{Seq: seq}.Command(), fmt.Sprint("delete ", seq), text(refusal, ""))
	if refusal != nil { // the message may have left already, or the stream is sealed
		r.do(command.Command{Kind: command.EraseRemoved}, "erase removed", text(r.oracle.EraseRemoved(), ""))
	}
}

func (r *machineRun) purge() {
	filter, seq, keep := r.drawFilter(), uint64(0), uint64(0)
	if oneOf(r.t, "whole", true, false) {
		filter = oneOf(r.t, "all", "", ">")
	}
	switch oneOf(r.t, "form", "all", "seq", "keep", "both") {
	case "seq":
		seq = r.drawSeq("below") + oneOf[uint64](r.t, "ahead", 0, 0, 0, 20, 70_000)
	case "keep":
		keep = uint64(rapid.IntRange(1, 3).Draw(r.t, "keep"))
	case "both":
		seq, keep = 2, 1
	}
	n, err := r.oracle.Purge(filter, seq, keep)
	r.do(command.PurgeArgs{Filter: filter, Below: seq, Keep: keep}.Command(),
		fmt.Sprintf("purge %q seq %d keep %d", filter, seq, keep), text(err, "purged %d", n))
}

func (r *machineRun) update() {
	fresh := drawConfig(r.t)
	next := r.config.Clone()
	next.MaxMsgs, next.MaxBytes, next.MaxMsgSize, next.MaxAge = fresh.MaxMsgs, fresh.MaxBytes, fresh.MaxMsgSize, fresh.MaxAge
	next.MaxMsgsPerSubject, next.Discard, next.DiscardNewPerSubject = fresh.MaxMsgsPerSubject, fresh.Discard, fresh.DiscardNewPerSubject
	next.AllowRollup, next.DenyPurge, next.DenyDelete = fresh.AllowRollup, fresh.DenyPurge, fresh.DenyDelete
	next.DuplicateWindow, next.MaxConsumers = fresh.DuplicateWindow, oneOf(r.t, "max_consumers", -1, -1, 2)
	next.SubjectTransform, next.Republish = fresh.SubjectTransform, fresh.Republish
	if next.Retention != jsapi.WorkQueueRetention && fresh.Retention != jsapi.WorkQueueRetention {
		next.Retention = fresh.Retention
	}
	next.AllowMsgTTL = next.AllowMsgTTL || fresh.AllowMsgTTL
	if next.AllowMsgSchedules {
		next.Discard, next.DiscardNewPerSubject = jsapi.DiscardOld, false
	}
	next.AllowMsgSchedules = next.AllowMsgSchedules || fresh.AllowMsgSchedules
	if next.Mirror == nil {
		next.SubjectDeleteMarkerTTL = fresh.SubjectDeleteMarkerTTL
		// Stored and already proposed messages may lie outside the new subjects.
		next.Subjects = oneOf(r.t, "subjects", []string{"S.>"}, []string{"S.>"}, []string{"S.*"}, []string{"S.>", "U"})
	}
	if next.Mirror != nil {
		next.DuplicateWindow = 0
		if oneOf(r.t, "promote", false, false, false, false, true) {
			next.Mirror, next.Subjects = nil, []string{"S.>"}
		}
	}
	if err := next.Normalize(&limits, false); err != nil {
		return
	}
	// A window that grows could find ids again that were out of it: whether they are still known is not promised.
	if r.config.Mirror == nil {
		next.DuplicateWindow = min(next.DuplicateWindow, r.config.DuplicateWindow)
	}
	if next.Sealed || r.seals && oneOf(r.t, "seal", true, false) {
		next.Sealed, next.DenyDelete, next.DenyPurge, next.AllowRollup, next.MaxAge, next.Discard = true, true, true, false, 0, jsapi.DiscardNew
	}
	r.config = next
	r.version++
	r.oracle.Update(next)
	config := next.AppendJSON(nil)
	r.do(command.PutStreamArgs{Config: config, Version: r.version}.Command(), "update "+brief(next), "")
	if oneOf(r.t, "stale update", false, true) {
		r.do(command.PutStreamArgs{Config: r.first.AppendJSON(nil), Version: r.version - 1}.Command(), "stale update", "")
	}
}

func (r *machineRun) tick() {
	r.flush()
	r.advance(oneOf(r.t, "wait", 6*time.Second, 0, time.Second))
	limit, span := oneOf[uint64](r.t, "limit", 0, 0, 1, 3), oneOf[uint64](r.t, "span", 0, 0, 1, 2, 18)
	due := oneOf(r.t, "horizon", 0, r.now, r.now-int64(2*time.Second))
	if r.extended && oneOf(r.t, "to failure", true, false) {
		r.oracle.TickUpTo(r.now, true, limit, span, due)
		r.do(command.Command{Kind: command.TickToFailure, Count: limit, Span: span, Due: due}, fmt.Sprint("tick to failure, limit ", limit, ", span ", span, ", due ", due), "")
		oneOf(r.t, "then", r.deadLetters, r.flush)()
	} else {
		r.oracle.TickUpTo(r.now, false, limit, span, due)
		r.do(command.Command{Kind: command.Tick, Count: limit, Span: span, Due: due}, fmt.Sprint("tick, limit ", limit, ", span ", span, ", due ", due), "")
	}
	r.flush()
}

func (r *machineRun) drawConsumerConfig(name string) *jsapi.ConsumerConfig {
	t := r.t
	c := &jsapi.ConsumerConfig{
		Name: name, Durable: name,
		DeliverPolicy: oneOf(t, "deliver_policy", jsapi.DeliverAll, jsapi.DeliverAll, jsapi.DeliverNew, jsapi.DeliverLast,
			jsapi.DeliverLastPerSubject, jsapi.DeliverByStartSequence, jsapi.DeliverByStartTime),
		AckPolicy:     oneOf(t, "ack_policy", jsapi.AckExplicit, jsapi.AckExplicit, jsapi.AckAll, jsapi.AckNone),
		AckWait:       oneOf(t, "ack_wait", 2*time.Second, 10*time.Second),
		MaxDeliver:    oneOf(t, "max_deliver", -1, 1, 2, 3),
		MaxAckPending: oneOf(t, "max_ack_pending", 1000, 1, 3),
	}
	if oneOf(t, "push", false, false, true) {
		c.DeliverSubject = oneOf(t, "deliver_subject", "to.a", "to.b")
	}
	if c.MaxDeliver > 1 && oneOf(t, "backoff", false, true) {
		c.BackOff = []time.Duration{time.Second, 4 * time.Second}
	}
	switch oneOf(t, "filters", "none", "one", "one", "two") {
	case "one":
		c.FilterSubject = r.drawFilter()
	case "two":
		c.FilterSubjects = oneOf(t, "pair", []string{"S.a", "S.b"}, []string{"S.a.>", "S.c"}, []string{"S.*.b", "S.*"},
			[]string{"S.a.*", "S.*.b"})
	case "none":
		if c.DeliverPolicy == jsapi.DeliverLastPerSubject {
			c.FilterSubject = ">"
		}
	}
	switch c.DeliverPolicy {
	case jsapi.DeliverByStartSequence:
		c.OptStartSeq = r.drawSeq("opt_start_seq")
	case jsapi.DeliverByStartTime:
		at := jsapi.Time(r.now - int64(oneOf(t, "before", time.Duration(0), time.Second, 5*time.Second, time.Hour, -time.Hour)))
		c.OptStartTime = &at
	}
	if r.sourced && oneOf(t, "flow acks", true, false) {
		c.AckPolicy, c.DeliverSubject, c.AckWait, c.MaxDeliver, c.BackOff = jsapi.AckFlowControl, "to.a", 0, -1, nil
	}
	if r.extended && oneOf(t, "extensions", true, true, true, false) {
		r.drawExtensions(c)
	}
	c.Hide(oneOf(t, "hidden", nil, nil, nil, []string{"S.a"}, []string{"*.*.b", "S.c"}))
	return c
}

func (r *machineRun) putConsumer() {
	name := oneOf(r.t, "name", "c1", "c2", "c3")
	config := r.drawConsumerConfig(name)
	action := oneOf(r.t, "action", command.Upsert, command.Upsert, command.CreateOnly, command.UpdateOnly)
	r.putConsumerConfig(action, config)
}

func (r *machineRun) putConsumerConfig(action command.Action, config *jsapi.ConsumerConfig) {
	name, existing := config.Name, r.oracle.Consumer(config.Name)
	if existing != nil {
		old := existing.Config
		config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = old.DeliverPolicy, old.OptStartSeq, old.OptStartTime
		config.AckPolicy, config.PauseUntil = old.AckPolicy, old.PauseUntil
		if config.Push() != old.Push() {
			config.DeliverSubject = old.DeliverSubject
		}
		if old.Push() && oneOf(r.t, "redirect", true, false) { // a drawn configuration is rarely valid for an existing push consumer
			*config = *old
			config.DeliverSubject += ".next"
		}
	}
	if err := config.Normalize(r.config, &limits, false); err != nil {
		return
	}
	want := ""
	refused := r.oracle.CheckConsumer(name, config)
	counted := slices.DeleteFunc(slices.Clone(r.oracle.Consumers), func(c *oracle.Consumer) bool { return c.Config.Sourcing })
	switch {
	case existing == nil && action == command.UpdateOnly:
		want = text(jsapi.CodeConsumerDoesNotExist.Err(), "")
	case existing == nil && r.config.MaxConsumers > 0 && len(counted) >= r.config.MaxConsumers:
		want = text(jsapi.CodeMaximumConsumersLimit.Err(), "")
	case existing == nil && refused != nil:
		want = text(refused, "")
	case existing == nil:
		r.oracle.AddConsumer(name, config)
		r.ids[name] = r.nextID
		r.nextID++
	case existing.Config.Equal(config):
	case action == command.CreateOnly:
		want = text(jsapi.CodeConsumerAlreadyExists.Err(), "")
	case refused != nil:
		want = text(refused, "")
	default:
		existing.UpdateConfig(config)
	}
	text := config.AppendJSON(nil)
	r.do(command.PutConsumerArgs{Action: action, Name: name, Config: text}.Command(),
		fmt.Sprintf("put consumer %s action %d %s", name, action, text[bytes.Index(text, []byte("deliver_policy")):]), want)
}

func (r *machineRun) deleteConsumer() {
	name := oneOf(r.t, "name", "c1", "c2", "c3")
	want := ""
	if !r.oracle.DeleteConsumer(name) {
		want = text(jsapi.CodeConsumerNotFound.Err(), "")
	}
	id := r.ids[name]
	delete(r.ids, name)
	r.handoffs = slices.DeleteFunc(r.handoffs, func(d delivered) bool { return d.name == name })
	r.do(command.DeleteConsumerArgs{Name: name}.Command(), "delete consumer "+name, want)
	if oneOf(r.t, "late delivery", false, true) {
		r.do(command.Command{Kind: command.Deliver, Consumer: id, Count: 1}, "deliver "+name,
			fmt.Sprintf("0 delivered, stop %d %s", effect.StopGone, text(jsapi.CodeConsumerNotFound.Err(), "")))
	}
}

// pause pauses a consumer, or has it resume.
func (r *machineRun) pause() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")
	until := r.now + int64(oneOf(r.t, "until", time.Second, 5*time.Second, -time.Second, 0))
	if oneOf(r.t, "resume", false, false, true) {
		until = 0
	}
	c.Pause(r.now, until)
	var config jsapi.ConsumerConfig
	if at := jsapi.Time(until); at != 0 {
		config.PauseUntil = &at
	}
	r.do(command.PutConsumerArgs{Action: command.Pause, Name: c.Name, Config: config.AppendJSON(nil)}.Command(),
		fmt.Sprintf("pause %s until %d", c.Name, until), "")
}

func (r *machineRun) deliver() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")
	count := rapid.IntRange(1, 5).Draw(r.t, "count")
	r.deliverTo(c, count, oneOf[uint64](r.t, "max_bytes", 0, 0, 0, 100, 200))
}

func (r *machineRun) deliverTo(c *oracle.Consumer, count int, maxBytes uint64) {
	handoffs, stop := c.Deliver(r.now, count, maxBytes)
	want := ""
	for _, h := range handoffs {
		want += fmt.Sprintf("%d/%d x%d pending %d, ", h.Seq, h.ConsumerSeq, h.Deliveries, h.Pending)
		r.handoffs = append(r.handoffs, delivered{c.Name, h.Seq, h.ConsumerSeq, h.Deliveries})
	}
	want += fmt.Sprintf("%d delivered, stop %d", len(handoffs), stop)
	r.do(command.Command{Kind: command.Deliver, Consumer: r.ids[c.Name], Token: 1, Count: uint64(count), MaxBytes: maxBytes},
		fmt.Sprintf("deliver %s %d max %d bytes", c.Name, count, maxBytes), want)
}

// ack draws an acknowledgement of something delivered, seldom of something that never was.
func (r *machineRun) ack() {
	if len(r.handoffs) == 0 {
		return
	}
	from := max(0, len(r.handoffs)-6)
	d := rapid.SampledFrom(r.handoffs[from:]).Draw(r.t, "delivery")
	if oneOf(r.t, "made up", false, false, false, false, false, false, false, true) {
		d.seq, d.cseq = r.drawSeq("seq"), r.drawSeq("cseq")
	}
	kind := oneOf(r.t, "kind", "ack", "ack", "ack", "nak", "nak", "term", "progress", "release")
	markable := kind != "ack" && kind != "release"
	if markable && oneOf(r.t, "repeated", false, false, true) {
		kind = "repeated " + kind
	}
	r.answer(d, kind, oneOf(r.t, "delay", 0, 0, time.Second, 20*time.Second))
}

// answer sends one kind of acknowledgement, which may begin with "repeated ". delay applies to a NAK.
func (r *machineRun) answer(d delivered, kind string, delay time.Duration) {
	c := r.oracle.Consumer(d.name)
	cmd := command.Command{Consumer: r.ids[d.name], StreamSeq: d.seq, ConsumerSeq: d.cseq, Deliveries: d.deliveries}
	if c.Config.AckPolicy == jsapi.AckFlowControl {
		cmd.Kind = command.Ack
		r.do(cmd, fmt.Sprint("flow answer ", d), fmt.Sprint("answered ", c.AckDelivery(d.seq, d.cseq)))
		return
	}
	kind, cmd.Repeated = strings.CutPrefix(kind, "repeated ")
	if cmd.Repeated && c.IgnoresRepeat(d.seq, d.deliveries) {
		cmd.Kind = map[string]command.Kind{"term": command.Term, "nak": command.Nak, "progress": command.Progress}[kind]
		want := map[string]string{"term": "answered true"}[kind]
		r.do(cmd, fmt.Sprintf("outdated %s of %s %d/%d x%d", kind, d.name, d.seq, d.cseq, d.deliveries), want)
		return
	}

	want := ""
	switch kind {
	case "term":
		cmd.Kind, cmd.Reason = command.Term, []byte(termReasons[d.cseq%uint64(len(termReasons))])
		want = fmt.Sprintf("answered %v", c.Term(d.seq, string(cmd.Reason)))
	case "ack":
		cmd.Kind = command.Ack
		want = fmt.Sprintf("answered %v", c.AckDelivery(d.seq, d.cseq))
	case "nak":
		cmd.Kind, cmd.Delay = command.Nak, int64(delay)
		c.Nak(r.now, d.seq, d.cseq, cmd.Delay)
	case "progress":
		cmd.Kind = command.Progress
		c.Progress(r.now, d.seq)
	case "release":
		cmd.Kind = command.Release
		c.ReleaseDelivery(d.seq, d.cseq, d.deliveries)
	}
	r.do(cmd, fmt.Sprintf("kind %d of %s %d/%d x%d delay %d", cmd.Kind, d.name, d.seq, d.cseq, d.deliveries, cmd.Delay), want)
}

// brief prints what drawConfig draws.
func brief(c *jsapi.StreamConfig) string {
	return fmt.Sprintf("retention %v storage %v discard %v per subject %v msgs %d bytes %d per subject %d size %d age %v window %v rollup %v deny %v %v first %d schedules %v ttl %v transforms %v %v",
		c.Retention, c.Storage, c.Discard, c.DiscardNewPerSubject, c.MaxMsgs, c.MaxBytes, c.MaxMsgsPerSubject, c.MaxMsgSize, c.MaxAge,
		c.DuplicateWindow, c.AllowRollup, c.DenyDelete, c.DenyPurge, c.FirstSeq, c.AllowMsgSchedules, c.AllowMsgTTL, c.SubjectTransform, c.Republish)
}

package oracle_test

import (
	"fmt"
	"slices"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/oracle"
)

// read asks machine and oracle the questions that clients ask of a stream.
func (r *machineRun) read() {
	r.flush()
	m, o := r.machine, r.oracle
	filter, seq := r.drawFilter(), r.drawSeq("read")
	if oneOf(r.t, "all", false, false, true) {
		filter = ">"
	}
	meta := func(m stream.Meta, ok bool) string { return fmt.Sprint(ok, m.Seq, m.Time, m.Subject, m.Size) }
	message := func(m *oracle.Message) string {
		if m == nil {
			return meta(stream.Meta{}, false)
		}
		return meta(stream.Meta{Seq: m.Seq, Time: m.Time, Subject: m.Subject, Size: len(m.Header) + len(m.Payload)}, true)
	}
	r.compare(fmt.Sprint("message ", seq), meta(m.Get(seq)), message(o.Get(seq)))
	r.compare("last of "+filter, meta(m.LastBySubject(filter)), message(o.LastBySubject(filter)))
	r.compare(fmt.Sprintf("next of %s from %d", filter, seq), meta(m.NextBySubject(filter, seq)), message(o.NextBySubject(filter, seq)))
	at := r.now - int64(oneOf(r.t, "before", 0, time.Millisecond, 3*time.Second, 10*time.Second))
	if o.First > 0 {
		r.compare("sequence at a time", fmt.Sprint(m.SeqAtTime(at)), fmt.Sprint(o.SeqAtTime(at)))
	}
	count := 0
	for _, msg := range o.Messages {
		if msg.Seq >= seq && subject.Matches(msg.Subject, filter) {
			count++
		}
	}
	r.compare(fmt.Sprintf("number of %s from %d", filter, seq), fmt.Sprint(m.CountFrom(filter, seq)), fmt.Sprint(count))
	r.compareLast([]string{filter, r.drawFilter()}, oneOf(r.t, "up to", 0, seq))
	r.comparePage(filter)
}

// compareLast compares the last messages of many subjects.
func (r *machineRun) compareLast(patterns []string, upTo uint64) {
	want := r.oracle.LastOfEach(patterns, upTo)
	limit := oneOf(r.t, "limit", 1000, 1000, 2)
	got, ok := r.machine.MultiLast(patterns, upTo, limit)
	if len(want) > limit {
		want = nil
	}
	r.compare(fmt.Sprintf("last of each of %s up to %d", patterns, upTo), fmt.Sprint(got, ok), fmt.Sprint(want, len(r.oracle.LastOfEach(patterns, upTo)) <= limit))
}

// comparePage compares a page of the subjects.
func (r *machineRun) comparePage(filter string) {
	offset, limit := oneOf(r.t, "offset", 0, 1, 3), oneOf(r.t, "page", 2, 100)
	page, total := r.machine.SubjectCounts(filter, offset, limit)
	all := r.oracle.PerSubject(filter)
	var names []string
	for name := range all { // order-free: sorted below
		names = append(names, name)
	}
	slices.Sort(names)
	var want []stream.SubjectCount
	for _, name := range names[min(offset, len(names)):min(offset+limit, len(names))] {
		want = append(want, stream.SubjectCount{Subject: name, Msgs: all[name]})
	}
	r.compare("subjects of "+filter, fmt.Sprint(page, total), fmt.Sprint(want, len(names)))
}

// reset has a consumer deliver again.
func (r *machineRun) reset() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer")
	seq := uint64(0)
	if oneOf(r.t, "to", false, true) {
		seq = r.drawSeq("reset")
	}
	_, refused := c.Reset(seq)
	r.do(command.Command{Kind: command.Reset, Consumer: r.ids[c.Name], StreamSeq: seq}, fmt.Sprintf("reset %s to %d", c.Name, seq), text(refused, ""))
}

// archive restores another stream from what this one holds, as a backup does, and compares the two.
func (r *machineRun) archive() {
	r.flush()
	m := r.machine
	backup := r.backUp()
	version := oneOf(r.t, "rules of the restore", rules.Latest, rules.Base)
	if slices.ContainsFunc(m.Consumers(), func(s *consumer.State) bool { return len(s.Capture().Progress().Exhausted) > 0 }) {
		version = rules.Latest // the base rules forget some exhausted messages, and have to go on doing so
	}
	if m.Config().Sealed || m.Config().AllowMsgSchedules && m.Version().Has(rules.PendingSchedulesStay) {
		version = rules.Latest // earlier rules apply the limits to what this stream has kept
	}
	if len(backup.State.FinishedJobs) > 0 {
		version = rules.Latest
	}
	restored := stream.New(stream.Options{
		Account: "A", Name: "S", Config: m.Config().ForRestore("test"), ConfigVersion: 1, Created: 1, Incarnation: 8,
		Version: version,
	})
	attempts := oneOf(r.t, "attempts", 1, 2) // the commands of a restore are idempotent
	apply := func(c command.Command) {
		var out effect.List
		restored.Apply(restored.Applied()+1, append(command.AppendHeader(nil, r.now, 7), slices.Repeat(command.Append(nil, &c), attempts)...), &out)
		if got := describe(out.Effects, 0, c.Kind); got != "" {
			r.fail("%s while a stream is restored: %s", c.Describe(0), got)
		}
	}
	last := uint64(0)
	add := func(c command.Command) {
		if c.Origin.Seq > last {
			c.Kind, c.Origin.After = command.Copy, last
			apply(c)
			last = c.Origin.Seq
		}
	}
	if r.oracle.First == 1 && r.oracle.Last == 0 {
		apply(command.Command{Kind: command.Copy})
	}
	if r.oracle.First > 0 {
		add(command.Command{Origin: command.Origin{Seq: r.oracle.First - 1}})
	}
	for _, msg := range backup.Messages {
		add(command.Command{
			Origin: command.Origin{Seq: msg.Seq, Time: msg.Time}, Subject: msg.Subject, Header: msg.Header,
			Payload: msg.Payload,
		})
	}
	add(command.Command{Origin: command.Origin{Seq: r.oracle.Last, Time: r.oracle.LastTime}})
	if jobs := backup.State.FinishedJobs; len(jobs) > 0 {
		apply(command.RestoreFinishedArgs{Jobs: jobs}.Command())
	}
	for _, s := range backup.Consumers {
		apply(command.RestoreConsumerArgs{Name: s.Name, Config: s.Config.AppendJSON(nil), Progress: s.Progress.AppendBinary(nil)}.Command())
	}
	apply(command.PutStreamArgs{Version: 2, Config: m.Config().AppendJSON(nil)}.Command())
	r.trace = append(r.trace, "archive")
	want, got := m.State(), restored.State()
	r.compare("restored stream", fmt.Sprint(got.Msgs, got.Bytes, got.FirstSeq, got.LastSeq, got.NumSubjects, got.Consumers),
		fmt.Sprint(want.Msgs, want.Bytes, want.FirstSeq, want.LastSeq, want.NumSubjects, want.Consumers))
	for _, s := range m.Consumers() {
		o := restored.ConsumerByName(s.Name())
		if s.Config().AckPolicy == jsapi.AckNone {
			continue // what may not have left a server is delivered again by the other one
		}
		r.compare("restored consumer "+s.Name(), fmt.Sprint(o.NumAckPending(), o.NumRedelivered(), o.Delivered().Consumer, o.NumPending()),
			fmt.Sprint(s.NumAckPending(), s.NumRedelivered(), s.Delivered().Consumer, s.NumPending()))
		for _, msg := range backup.Messages {
			if o.Owes(msg.Seq) != s.Owes(msg.Seq) {
				r.fail("restored consumer %s owes message %d: %v, want %v", s.Name(), msg.Seq, o.Owes(msg.Seq), s.Owes(msg.Seq))
			}
		}
	}
}

package features

import (
	"fmt"
	"slices"
	"strings"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/model/seqset"
	"weir/sim/world"
)

// addIncrement advances the point by a backup. It returns what is wrong with that as an increment, or "".
func (b *backupRun) addIncrement(next contents, since *archive.Since) string {
	increment, had := next.state.Increment, b.point.messages
	if increment == nil {
		return "is no increment"
	}
	var live seqset.Set
	if _, err := live.Decode(increment.Live); err != nil || live.Len() != next.state.Msgs {
		return fmt.Sprintf("lists %d of its %d messages (error: %v)", live.Len(), next.state.Msgs, err)
	}

	most := b.point.state.LastSeq
	if since.Below > 0 {
		most = min(most, since.Below-1)
	}
	newestRemains := live.Contains(b.point.state.LastSeq)
	switch {
	case increment.After > most, newestRemains && increment.After < most:
		return fmt.Sprintf("begins after sequence %d, want %d", increment.After, most)
	case slices.ContainsFunc(next.messages, func(m archived) bool { return m.seq <= increment.After || !live.Contains(m.seq) }):
		return fmt.Sprintf("has a message that it does not list after sequence %d", increment.After)
	}

	had = slices.DeleteFunc(had, func(m archived) bool { return m.seq > increment.After || !live.Contains(m.seq) })
	next.messages = append(had, next.messages...)
	b.point = next
	return ""
}

// judgePoint returns what is wrong with the point, or "". It must show all that was confirmed before its request, and nothing that has not
// been asked for by now.
func (b *backupRun) judgePoint(before []fate) string {
	p := &b.point
	progress := p.progressOf("c")
	if progress == nil || progress.Delivered.Stream > p.state.LastSeq {
		return fmt.Sprintf("has its consumer at %+v", progress)
	}
	if uint64(len(p.messages)) != p.state.Msgs {
		return fmt.Sprintf("has %d of the %d messages that it announces", len(p.messages), p.state.Msgs)
	}
	if tail := p.progressOf("tail"); tail != nil && tail.Delivered.Stream > p.state.LastSeq {
		return fmt.Sprint("has a consumer that was sent message ", tail.Delivered.Stream)
	}

	for i, now := range b.fates {
		var then fate
		if i < len(before) {
			then = before[i]
		}
		seq := backupFirstSeq + uint64(i)
		m, sent, standing := p.find(seq), b.message(seq), standingOf(progress, seq)
		stored := then.stored || then.delivered || seq <= p.state.LastSeq

		switch {
		case m == nil && stored && !now.deletionSent:
			return fmt.Sprint("lacks message ", seq)
		case m == nil:
		case then.deleted:
			return fmt.Sprint("has the deleted message ", seq)
		case m.subject != sent.Subject || m.payload != string(sent.Body):
			return fmt.Sprintf("has the message %+.40v", *m)
		case standing == settled && !now.ackSent, standing != settled && then.acked,
			standing == undelivered && then.delivered, standing == unacknowledged && then.delayed:
			return fmt.Sprintf("has message %d as %s; the client knew %+v before it, and %+v after it", seq, standing, then, now)
		}
	}
	return ""
}

// How a message stands with a consumer.
const (
	undelivered    = "undelivered"
	unacknowledged = "unacknowledged"
	putOff         = "put off"
	settled        = "acknowledged"
)

func standingOf(p *consumer.Progress, seq uint64) string {
	switch at := slices.IndexFunc(p.Pending, func(o consumer.Outstanding) bool { return o.Seq == seq }); {
	case at >= 0 && p.Pending[at].Due > world.Epoch+backupDelay/2: // after a clock was set back, a plain ack wait has a Due too
		return putOff
	case at >= 0:
		return unacknowledged
	case seq > p.Delivered.Stream:
		return undelivered
	}
	return settled
}

// compareCopy checks that a backup of the restored stream shows the point.
func (b *backupRun) compareCopy() {
	a := TakeBackup(b.client, b.copyName(), true)
	got, _ := a.read()
	want := &b.point
	b.expect(slices.Equal(got.messages, want.messages) && got.state.LastSeq == want.state.LastSeq, "restore",
		"%s has %.3v up to sequence %d, want %.3v up to %d", b.copyName(), got.messages, got.state.LastSeq, want.messages, want.state.LastSeq)
	b.expect(b.stage.lastSeq == 0 || strings.HasPrefix(got.state.Lineage, stageIdentity), "restore",
		"%s has the lineage %q, and not the identity of its label", b.copyName(), got.state.Lineage)

	for i := range want.consumers {
		c := &want.consumers[i]
		restored := got.progressOf(c.Name)
		if restored == nil {
			b.expect(b.stage.mayTrimLate, "restore", "%s lacks the consumer %s", b.copyName(), c.Name)
			continue
		}
		differs := func(m archived) bool { return standingOf(restored, m.seq) != standingOf(&c.Progress, m.seq) }
		b.expect(!slices.ContainsFunc(want.messages, differs), "restore", "consumer %s of %s is at %+v, want %+v", c.Name, b.copyName(), *restored, c.Progress)
	}
}

// compareReads checks without archives that the messages which both streams have are the same, with their headers and times.
func (b *backupRun) compareReads() {
	originals := map[uint64]string{}
	for r := range b.storedMessages(b.spec.Name, 1) {
		originals[r.Message.Seq] = fmt.Sprint(r.Message)
	}

	count := 0
	for r := range b.storedMessages(b.copyName(), 1) {
		count++
		want, got := originals[r.Message.Seq], fmt.Sprint(r.Message)
		b.expect(want == "" || got == want, "restore", "%s has %.60q, the original has %.60q", b.copyName(), got, want)
	}
	b.expect(count == len(b.point.messages), "restore", "%s shows %d messages, want %d", b.copyName(), count, len(b.point.messages))
}

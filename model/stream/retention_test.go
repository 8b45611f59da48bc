package stream

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/retention"
)

// queue is a machine with interest retention whose clock advances with each entry.
type queue struct {
	*Machine
	index uint64
}

func newQueue(retention jsapi.RetentionPolicy) *queue {
	config := unlimited()
	config.Name, config.Subjects, config.Retention = "S", []string{"S.>"}, retention
	return &queue{Machine: New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})}
}

// apply applies the commands as one entry and returns the error of the last that was refused.
func (q *queue) apply(commands ...command.Command) *jsapi.Error {
	q.index++
	entry := command.AppendHeader(nil, int64(q.index), 0)
	for i := range commands {
		entry = command.Append(entry, &commands[i])
	}
	var out effect.List
	q.Apply(q.index, entry, &out)
	var refused *jsapi.Error
	for _, e := range out.Effects {
		if e.Kind == effect.Result && e.Err != nil {
			refused = e.Err
		}
	}
	return refused
}

func putConsumer(name, filter string) command.Command {
	config := jsapi.ConsumerConfig{Name: name, Durable: name, AckPolicy: jsapi.AckExplicit, MaxDeliver: -1, FilterSubject: filter}
	return command.PutConsumerArgs{Name: name, Config: config.AppendJSON(nil)}.Command()
}

// TestResetKeepsWhatReachedMaxDeliver resets a consumer behind messages that reached max_deliver. They stay until they are
// acknowledged, as they would without the reset.
func TestResetKeepsWhatReachedMaxDeliver(t *testing.T) {
	for _, to := range []uint64{0, 3} {
		q := newQueue(jsapi.InterestRetention)
		config := jsapi.ConsumerConfig{Name: "c", Durable: "c", AckPolicy: jsapi.AckExplicit, MaxDeliver: 1}
		q.apply(command.PutConsumerArgs{Name: "c", Config: config.AppendJSON(nil)}.Command())
		for range 4 {
			q.apply(command.Command{Kind: command.Publish, Subject: []byte("S.a")})
		}
		q.apply(command.Command{Kind: command.Deliver, Consumer: 1, Count: 2})
		for seq := uint64(1); seq <= 2; seq++ {
			q.apply(command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: seq, ConsumerSeq: seq, Deliveries: 1})
		}
		q.apply(command.Command{Kind: command.Reset, Consumer: 1, StreamSeq: to})
		if got := q.State().Msgs; got != 4 {
			t.Errorf("after a reset to %d the stream has %d messages, want 4", to, got)
		}
		q.apply(command.Command{Kind: command.Ack, Consumer: 1, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
		if got := q.State().Msgs; got != 3 {
			t.Errorf("after a reset to %d and a late acknowledgement the stream has %d messages, want 3", to, got)
		}
		q.apply(command.Command{Kind: command.Reset, Consumer: 1, StreamSeq: 1})
		if got := q.Consumer(1).NumPending(); got != 3 {
			t.Errorf("after a reset to the beginning %d messages are delivered again, want 3", got)
		}
	}
}

// TestSweepOfManyMessagesIsSliced deletes a consumer that was the last to hold more messages than one entry may examine. Ticks remove the
// rest, also across a restart, and messages that another consumer still needs stay.
func TestSweepOfManyMessagesIsSliced(t *testing.T) {
	const messages = 2*retention.SweepMax + 100
	q := newQueue(jsapi.InterestRetention)
	q.apply(putConsumer("all", ""), putConsumer("few", "S.few"))
	for i := range messages {
		subject := "S.many"
		if i%100 == 0 {
			subject = "S.few"
		}
		q.apply(command.Command{Kind: command.Publish, Subject: []byte(subject)})
	}
	q.apply(command.DeleteConsumerArgs{Name: "all"}.Command())
	const few = (messages + 99) / 100
	if left := q.State().Msgs; left <= few || left > messages-retention.SweepMax*9/10 {
		t.Fatalf("%d messages are left after one entry", left)
	}
	for range 4 {
		if q.Deadline() == 0 {
			break
		}
		restored := newQueue(jsapi.InterestRetention)
		for _, id := range q.Sections(nil) {
			data, _ := q.AppendSection(nil, id)
			if err := restored.RestoreSection(id, data); err != nil {
				t.Fatal(err)
			}
		}
		if err := restored.Restored(); err != nil {
			t.Fatal(err)
		}
		restored.index = q.index
		q = restored
		q.apply(command.Command{Kind: command.Tick})
	}
	if left := q.State().Msgs; left != few || q.Deadline() != 0 {
		t.Fatalf("%d messages are left, not %d; deadline %d", left, few, q.Deadline())
	}
}

// TestManySweepsBecomeOne checks the bound on pending sweeps.
func TestManySweepsBecomeOne(t *testing.T) {
	q := newQueue(jsapi.InterestRetention)
	q.apply(putConsumer("big", "S.big"), putConsumer("stays", "S.none"))
	for range 2*retention.SweepMax + 10 {
		q.apply(command.Command{Kind: command.Publish, Subject: []byte("S.big")})
	}
	var deletions []command.Command
	for i := range retention.SweepsQueuedMax + 10 {
		name := "c" + string(rune('A'+i))
		q.apply(putConsumer(name, "S.big."+name))
		q.apply(command.Command{Kind: command.Publish, Subject: []byte("S.big." + name)})
		deletions = append(deletions, command.DeleteConsumerArgs{Name: name}.Command())
	}
	q.apply(append([]command.Command{command.DeleteConsumerArgs{Name: "big"}.Command()}, deletions...)...)
	if q.interest.Sweeps() > retention.SweepsQueuedMax {
		t.Fatalf("%d sweeps wait", q.interest.Sweeps())
	}
	for q.Deadline() != 0 {
		q.apply(command.Command{Kind: command.Tick})
	}
	if left := q.State().Msgs; left != 0 {
		t.Fatalf("%d messages are left", left)
	}
}

// TestExhaustedMessagesAreForgottenWithTheirStream purges messages that reached max_deliver, many at once.
func TestExhaustedMessagesAreForgottenWithTheirStream(t *testing.T) {
	q := newQueue(jsapi.WorkQueueRetention)
	config := jsapi.ConsumerConfig{Name: "c", Durable: "c", AckPolicy: jsapi.AckExplicit, MaxDeliver: 1}
	q.apply(command.PutConsumerArgs{Name: "c", Config: config.AppendJSON(nil)}.Command())
	id := q.ConsumerByName("c").ID()
	const messages = 9
	for seq := uint64(1); seq <= messages; seq++ {
		q.apply(command.Command{Kind: command.Publish, Subject: []byte("S.a")},
			command.Command{Kind: command.Deliver, Consumer: id, Count: 1},
			command.Command{Kind: command.Nak, Consumer: id, StreamSeq: seq, ConsumerSeq: seq})
	}
	if owed := q.ConsumerByName("c").LowestOwed(); q.State().Msgs != messages || owed != 1 {
		t.Fatalf("%d messages, owed from %d on", q.State().Msgs, owed)
	}
	q.apply(command.PurgeArgs{Filter: "S.a", Below: messages}.Command())
	if owed := q.ConsumerByName("c").LowestOwed(); owed != messages {
		t.Fatalf("owed from %d on", owed)
	}
}

// TestRollupMovesConsumers rolls up a stream whose per-subject limit has already removed the earlier message. The consumer resumes at the
// new message, as it does without the limit.
func TestRollupMovesConsumers(t *testing.T) {
	for _, limit := range []int64{-1, 1, 2} {
		q := newQueue(jsapi.LimitsRetention)
		config := *q.config
		config.MaxMsgsPerSubject, config.AllowRollup = limit, true
		q.apply(command.PutStreamArgs{Version: 9, Config: config.AppendJSON(nil)}.Command())
		rollup := header.Append(nil, header.Rollup, header.RollupAll)
		q.apply(putConsumer("c", ""), command.Command{Kind: command.Publish, Subject: []byte("S.a")},
			command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: rollup})
		if info, _ := q.ConsumerInfo("c"); q.State().Msgs != 1 || info.Delivered.Stream != 1 || info.AckFloor.Stream != 1 || info.NumPending != 1 {
			t.Fatalf("limit %d: %d messages are left, the consumer is at %+v", limit, q.State().Msgs, info)
		}
	}
}

// TestSweepWithUnicodeSpaceInItsFilterIsRestored uses characters that are valid in subjects, but white space in Unicode.
func TestSweepWithUnicodeSpaceInItsFilterIsRestored(t *testing.T) {
	const odd = "S.a\u00a0b\vc"
	q := newQueue(jsapi.InterestRetention)
	q.apply(putConsumer("gone", odd), putConsumer("other", "S.other"))
	q.apply(slices.Repeat([]command.Command{{Kind: command.Publish, Subject: []byte(odd)}}, retention.SweepMax+1)...)
	q.apply(command.DeleteConsumerArgs{Name: "gone"}.Command())
	if restored := copyOf(t, q.Machine); restored.interest.Sweeps() != 1 {
		t.Fatalf("%d sweeps are queued", restored.interest.Sweeps())
	}
}

// The filter of "slow" comes to cover the stream's subjects by an update, which only a replica that builds its view afterwards notices.
func TestSweepIsTheSameOnAReplicaThatLoadedACheckpoint(t *testing.T) {
	config := unlimited()
	config.Name, config.Subjects, config.Retention = "S", []string{"S.>", "old.>"}, jsapi.InterestRetention
	options := Options{Account: "A", Name: "S", Config: &config, Version: rules.Latest}
	running := &queue{Machine: New(options)}
	narrowed := config
	narrowed.Subjects = []string{"S.>"}
	running.apply(putConsumer("slow", "S.>"), putConsumer("other", ""), command.PutStreamArgs{Config: narrowed.AppendJSON(nil), Version: 1}.Command())
	const messages = retention.SweepMax + 1
	running.apply(slices.Repeat([]command.Command{{Kind: command.Publish, Subject: []byte("S.a")}}, messages)...)

	restarted := &queue{Machine: New(options), index: running.index}
	for _, id := range running.Sections(nil) {
		data, _ := running.AppendSection(nil, id)
		if err := restarted.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := restarted.Restored(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []command.Command{command.DeleteConsumerArgs{Name: "other"}.Command(), {Kind: command.Tick}} {
		running.apply(c)
		restarted.apply(c)
		if running.Digest() != restarted.Digest() {
			t.Fatalf("the replicas differ after %v", c.Kind)
		}
	}
	if got := running.State().Msgs; got != messages || running.Deadline() != 0 {
		t.Errorf("%d messages are left, want %d; the next tick is due at %d", got, messages, running.Deadline())
	}
}

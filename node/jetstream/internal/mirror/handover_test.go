package mirror

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/spec/testseed"
)

func TestUpdatedSourceDoesNotCopyAgainWhatItCouldNotAcknowledge(t *testing.T) {
	for _, applied := range []bool{true, false} {
		w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
		copied := w.byName("M")
		copied.raise()
		w.settle()
		origin.publish("b", "a", "b", "a")
		w.apply(origin)
		w.server(1).copier.Flush() // the messages are proposed to the copy
		w.lead("O", 0)
		if applied {
			w.settle()
		}
		w.update("M", copying(""))
		w.lead("O", 2)
		origin.publish("c")
		w.tick(2 * retryMaxNanos)
		if got := copied.subjects(); got != "a a b b c" {
			t.Errorf("the copy has %q", got)
		}
		if left := origin.subjects(); left != "" {
			t.Errorf("the queue has %q", left)
		}
	}
}

func TestUpdatedSourceCopiesWhatItsPredecessorWasRefused(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	full := copying("a")
	full.MaxMsgs = 1
	full.Discard = jsapi.DiscardNew
	w.update("M", full)
	origin.publish("a", "a", "a")
	w.tick(1e9)
	w.update("M", copying(""))
	w.tick(2 * retryMaxNanos)
	if got, left := w.byName("M").subjects(), origin.subjects(); got != "a a a" || left != "" {
		t.Errorf("the copy has %q, and the queue %q", got, left)
	}
}

func TestSourceThatChangesToAnOlderFeedLosesNoJob(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	copied := w.byName("M")
	origin.raise()
	copied.raise()
	origin.publish("b", "a")
	w.tick(1e9)

	w.server(1).stale = map[ident.Group]*meta.Stream{origin.group: origin.entry} // no unused feed is deleted
	w.update("M", copying("a", "b"))
	w.server(1).work()
	w.apply(origin) // the feed for b waits for the first job
	w.update("M", copying("b"))
	origin.publish("b")
	w.tick(1e9) // on the first feed, the source would begin behind that job

	w.update("M", copying("a", "b"))
	w.server(1).stale = nil
	w.tick(4 * retryMaxNanos)
	if got, left := copied.subjects(), origin.subjects(); got != "a b b" || left != "" {
		t.Errorf("the copy has %q, and the queue %q", got, left)
	}
}

// Updates, publishes and changes of both leaders meet copies and acknowledgements at each stage of their way.
func TestEachJobIsCopiedOnceWhateverChanges(t *testing.T) { copyJobsDuringChanges(t, testseed.Get()) }

// In one of these schedules, a feed is created after its source has been replaced, and a failed change delays its deletion.
func TestFeedThatIsObsoleteFromItsStartKeepsNoJob(t *testing.T) { copyJobsDuringChanges(t, 102947) }

// In one of these, an update asks for a feed again while its deletion is on its way, and the queue has jobs that the copy has passed over.
func TestFeedThatIsUpdatedDuringItsDeletionLosesNoJob(t *testing.T) {
	copyJobsDuringChanges(t, 1172012)
}

// In one of these, the copy goes from one source to two and back, before its first feed is deleted.
func TestFeedThatHasMissedAnUpdateKeepsNoJob(t *testing.T) { copyJobsDuringChanges(t, 649358) }

// In one of these, the source has used another feed whose stamp is older than that of the feed to which it returns.
func TestFeedThatHasMissedAnUpdateKeepsNoJobBesideAnOlderFeed(t *testing.T) {
	copyJobsDuringChanges(t, 5163)
}

func TestCopiedJobsLeaveAQueueThatHadNoLeaderDuringTwoUpdates(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	copied := w.byName("M")
	origin.raise()
	copied.raise()
	w.settle()
	origin.publish("a", "a")
	w.apply(origin)
	w.server(1).copier.Flush() // the messages are proposed to the copy
	w.lead("O", 0)
	w.settle()

	w.update("M", copying("a"))
	w.update("M", copying("a"))
	w.lead("O", 2)
	origin.publish("a")
	w.tick(2 * retryMaxNanos)
	if got, left := copied.subjects(), origin.subjects(); got != "a a a" || left != "" {
		t.Errorf("the copy has %q, and the queue %q", got, left)
	}
}

// While the copy has no leader, only its feed keeps a job that a worker has acknowledged.
func TestQueueKeepsJobsForASourceThatTwoUpdatesHaveLeftAlone(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after []string
	}{
		{name: "the sources stay", before: []string{"a"}, after: []string{"a"}},
		{name: "another source is removed", before: []string{"a", "b", "c"}, after: []string{"a", "b"}},
		{name: "an overlapping source is removed", before: []string{"*", "b", "c"}, after: []string{"*", "b"}},
		{name: "another source is added", before: []string{"a"}, after: []string{"a", "b"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, origin := fedWorld(jsapi.WorkQueueRetention, c.before...)
			copied := w.byName("M")
			origin.raise()
			copied.raise()
			config := &jsapi.ConsumerConfig{Durable: "W", AckPolicy: jsapi.AckExplicit, MaxAckPending: 1}
			origin.propose(new(command.PutConsumerArgs{Name: "W", Config: config.AppendJSON(nil)}.Command()), nil)
			w.settle()
			worker := origin.machine.ConsumerByName("W").ID()

			w.lead("O", 0)
			w.update("M", copying(c.after...))
			w.update("M", copying(c.after...))
			w.lead("M", 0)
			w.lead("O", 2)
			w.tick(1e9)

			origin.publish("a")
			origin.propose(&command.Command{Kind: command.Deliver, Consumer: worker, Count: 1}, nil)
			origin.propose(&command.Command{Kind: command.Ack, Consumer: worker, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1}, nil)
			w.settle()

			w.lead("M", 1)
			w.tick(2 * retryMaxNanos)
			if got, left := copied.subjects(), origin.subjects(); got != "a" || left != "" {
				t.Errorf("the copy has %q, and the queue %q", got, left)
			}
		})
	}
}

// The stand-in of the feed is all that the queue has for a copy without a leader.
func TestStandInFollowsAFurtherChangeOfTheSource(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	copied := w.byName("M")
	w.lead("M", 0)
	for _, filter := range []string{"b", "c"} {
		next := *copied.entry
		next.Config = copying(filter)
		next.Version++
		copied.entry = &next
		w.reconcile()
		w.tick(1e9)
		if feeds := origin.machine.Consumers(); len(feeds) != 1 || !slices.Equal(feeds[0].Filters(), []string{filter}) {
			t.Fatalf("no feed keeps the jobs on %s\n%s", filter, w.show())
		}
	}
}

// A queue without a feed drops the jobs that a worker acknowledges, so a source that no update touches must have a feed at all times.
func TestSourceKeepsAFeedWhileOthersAreToggled(t *testing.T) {
	keepAFeed(t, jsapi.WorkQueueRetention, [][]string{{"a"}, {"a"}, {"a", "b"}, {"a", "b", "c"}})
}

func TestSourceKeepsAFeedWhileItIsWidenedAndNarrowed(t *testing.T) {
	for _, retention := range []jsapi.RetentionPolicy{jsapi.WorkQueueRetention, jsapi.InterestRetention} {
		keepAFeed(t, retention, [][]string{{"a"}, {"*"}, {""}, {"a", "b"}})
	}
}

// keepAFeed changes among selections that all include the subject a, and checks after each step that a feed selects that subject.
func keepAFeed(t *testing.T, retention jsapi.RetentionPolicy, selections [][]string) {
	keepsJobs := func(feed *consumer.State) bool {
		return len(feed.Filters()) == 0 || feed.Filters()[0] == "a" || feed.Filters()[0] == "*"
	}
	for seed := range gate.Sample(t, 200) {
		r := rand.New(rand.NewPCG(seed, testseed.Get()))
		w, origin := fedWorld(retention, "a")
		copied := w.byName("M")
		origin.raise()
		copied.raise()
		w.settle()

		for step := range 120 {
			switch what := r.IntN(10); {
			case what < 3:
				w.update("M", copying(selections[r.IntN(len(selections))]...))
			case what < 6:
				w.apply(w.streams[r.IntN(2)])
			default:
				w.server(1).work()
			}
			if !slices.ContainsFunc(origin.machine.Consumers(), keepsJobs) {
				t.Fatalf("seed %d: the source has no feed after step %d\n%s", seed, step, w.show())
			}
		}

		w.tick(4 * retryMaxNanos)
		if feeds, want := len(origin.machine.Consumers()), len(copied.machine.Config().Sources); feeds != want {
			t.Fatalf("seed %d: %d feeds are left, want %d\n%s", seed, feeds, want, w.show())
		}
	}
}

func copyJobsDuringChanges(t *testing.T, series uint64) {
	selections := [][]string{{"a"}, {"b"}, {""}, {"*"}, {"a", "b"}, {"a", "c"}, {}}
	for seed := range gate.Sample(t, 100) {
		r := rand.New(rand.NewPCG(seed, series))
		w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
		copied, jobs := w.byName("M"), 0
		origin.raise()
		copied.raise()
		w.settle()

		for range 120 {
			stream, server := w.streams[r.IntN(2)], w.servers[r.IntN(2)]
			switch what := r.IntN(20); {
			case what < 4:
				origin.propose(&command.Command{Kind: command.Publish, Subject: []byte{"ab"[r.IntN(2)]}, Payload: fmt.Append(nil, jobs)}, nil)
				jobs++
			case what < 6:
				w.update("M", copying(selections[r.IntN(len(selections))]...))
			case what == 6:
				w.lead(stream.machine.Name(), 0)
				w.apply(stream)
				w.lead(stream.machine.Name(), server.id)
			case what == 7:
				w.tick(1e8)
			case what < 13:
				w.apply(stream)
			default:
				server.work()
			}
		}
		w.settle()
		w.tick(4 * retryMaxNanos)

		for _, source := range copied.machine.Config().Sources {
			for left := range strings.FieldsSeq(origin.subjects()) {
				if filter := source.FilterSubject; filter == left || filter == "*" || filter == "" {
					t.Fatalf("seed %d: a job on %s stays in the queue, although a source selects it\n%s", seed, left, w.show())
				}
			}
		}

		places := map[string]string{}
		for _, s := range w.streams {
			for _, m := range s.stored {
				places[string(m.Payload)] += s.machine.Name()
			}
		}
		for job := range jobs {
			if in := places[fmt.Sprint(job)]; len(in) != 1 {
				t.Errorf("seed %d: job %d is in the streams %q, want it once\n%s", seed, job, in, w.show())
				break
			}
		}
		if feeds, want := len(origin.machine.Consumers()), len(copied.machine.Config().Sources); feeds != want {
			t.Errorf("seed %d: %d feeds are left, want %d\n%s", seed, feeds, want, w.show())
		}
	}
}

// The source takes a new job while the acknowledgement of the earlier ones, which needs several commands, is still on its way.
func TestRestoredQueueKeepsNoJobThatWasCopied(t *testing.T) {
	const jobs = 30000
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	copied := w.byName("M")
	origin.raise()
	copied.raise()
	w.settle()
	origin.publish(slices.Repeat([]string{"a"}, jobs)...)
	w.apply(origin)

	w.restore(origin, func() { w.tick(1e9) })
	origin.publish("a")
	w.tick(4 * retryMaxNanos)
	if got, left := len(copied.stored), len(origin.stored); got != jobs+1 || left != 0 {
		t.Errorf("the copy has %d jobs, and the queue %d", got, left)
	}
}

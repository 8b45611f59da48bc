package mirror

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// copying returns the configuration of a stream M that has a source in O for each filter.
func copying(filters ...string) *jsapi.StreamConfig {
	config := &jsapi.StreamConfig{Name: "M", MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1}
	for _, filter := range filters {
		config.Sources = append(config.Sources, &jsapi.StreamSource{Name: "O", FilterSubject: filter})
	}
	return config
}

// fedWorld has a stream O with the given retention on server 1, and a stream M that copies it.
func fedWorld(retention jsapi.RetentionPolicy, filters ...string) (*fakeWorld, *fakeStream) {
	w := newWorld()
	w.create(&jsapi.StreamConfig{
		Name: "O", Subjects: []string{"*"}, Retention: retention, MaxConsumers: -1, MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1,
		MaxMsgSize: -1,
	}, 1)
	w.create(copying(filters...), 1)
	w.tick(1e9)
	return w, w.byName("O")
}

func (f *fakeStream) publish(subjects ...string) {
	for _, subject := range subjects {
		f.propose(&command.Command{Kind: command.Publish, Subject: []byte(subject)}, nil)
	}
}

// A feed that is forgotten would keep the messages of its origin for ever.
func TestNextLeaderRemovesFeedsOfWhoseEndItNeverHeard(t *testing.T) {
	var filters []string
	for i := range 300 {
		filters = append(filters, fmt.Sprint("s", i))
	}
	w, origin := fedWorld(jsapi.InterestRetention, filters...)
	if n := len(origin.machine.Consumers()); n != len(filters) {
		t.Fatalf("the origin has %d of %d feeds", n, len(filters))
	}
	w.lead("O", 0)
	w.remove("M")
	w.lead("O", 2)
	w.tick(1e9)
	if n := len(origin.machine.Consumers()); n > 0 {
		t.Errorf("%d feeds are left", n)
	}
}

func TestFeedsOfAWorkQueueAreCreatedSideBySide(t *testing.T) {
	_, origin := fedWorld(jsapi.WorkQueueRetention, strings.Split("abcdefghijklmnopqrst", "")...)
	if feeds, entries := len(origin.machine.Consumers()), origin.machine.Applied(); feeds != 20 || entries != 1 {
		t.Errorf("%d feeds in %d entries, want 20 in 1", feeds, entries)
	}
}

func TestLeaderWithAStaleCatalogLeavesTheFeedAlone(t *testing.T) {
	w, origin := fedWorld(jsapi.InterestRetention, "a")
	copied := w.byName("M")
	w.server(2).stale = map[ident.Group]*meta.Stream{copied.group: copied.entry}
	w.update("M", copying("b"))
	w.tick(1e9)
	w.lead("O", 2)
	w.tick(1e9)
	origin.publish("b")
	w.tick(1e9)
	w.server(2).stale = nil
	w.tick(2 * retryMaxNanos)
	if len(copied.stored) != 1 {
		t.Errorf("the copy has %d of 1 message", len(copied.stored))
	}
}

// The request that acknowledges a1 arrives while the new filter is proposed and not applied.
func TestAcknowledgementDoesNotFollowAChangeOfTheFilter(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	copier, copied := w.server(1).copier, w.byName("M")
	origin.publish("b", "a")
	w.apply(origin)
	copier.Flush()
	w.apply(copied)
	w.server(1).stale = map[ident.Group]*meta.Stream{copied.group: {Account: "A", Group: copied.group, Version: 2, Config: copying("b")}}
	copier.ReconcileFeeds(origin.group)
	w.server(1).stale = nil // as after an update back to the first filter
	copier.Flush()
	w.apply(origin)
	if _, kept := origin.stored[1]; !kept {
		t.Error("a job that was never copied is acknowledged")
	}
}

func TestOnlyFeedsThatTheOriginHasMadeAreRemoved(t *testing.T) {
	copier := jsapi.Copier{Account: "A", Config: copying("a")}
	earlier := copier.ConsumerConfig(copier.Config.Sources[0])
	for _, c := range []struct {
		name, subject string
		restored      bool
		left          int
	}{
		{"of an earlier release", earlier.DeliverSubject, false, 0},
		{"of an earlier release, restored", earlier.DeliverSubject, true, 1},
		{"restored", earlier.DeliverSubject + "_12345678_18_1", true, 1},
		{"of another domain", "$JS.S.12345678", false, 1},
	} {
		w, origin := fedWorld(jsapi.WorkQueueRetention)
		if c.restored {
			origin.entry.InitialJSON = origin.entry.Config.ForRestore("token").AppendJSON(nil)
		}
		config := earlier.Clone()
		config.DeliverSubject, config.MaxAckPending = c.subject, 1
		origin.propose(new(command.PutConsumerArgs{Name: config.Name, Config: config.AppendJSON(nil)}.Command()), nil)
		w.settle()
		w.reconcile()
		w.tick(1e9)
		if n := len(origin.machine.Consumers()); n != c.left {
			t.Errorf("a feed %s: %d are left, want %d", c.name, n, c.left)
		}
	}
}

// The origin's leader learns in one go that the copy was deleted and created again, and has taken a message since.
func TestRecreatedCopyGetsWhatTheFeedOfTheFormerHasKept(t *testing.T) {
	w, origin := fedWorld(jsapi.InterestRetention, "a")
	w.lead("O", 0)
	w.remove("M")
	w.create(copying("a"), 2)
	origin.publish("a")
	w.apply(origin)
	w.lead("O", 1)
	w.tick(2 * retryMaxNanos)
	if copied, feeds := len(w.byName("M").stored), len(origin.machine.Consumers()); copied != 1 || feeds != 1 || len(origin.stored) > 0 {
		t.Errorf("the copy has %d of 1 message, the origin has %d messages and %d feeds", copied, len(origin.stored), feeds)
	}
}

// The request that acknowledges the second job arrives while the user's update is proposed and not applied.
func TestAcknowledgementDoesNotFollowAnUpdateOfTheUsersConsumer(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention)
	put := func(filter string, done func(*effect.Effect)) {
		config := &jsapi.ConsumerConfig{Durable: "C", DeliverSubject: "d", AckPolicy: jsapi.AckFlowControl, FilterSubject: filter, MaxAckPending: 1}
		origin.propose(new(command.PutConsumerArgs{Name: "C", Config: config.AppendJSON(nil)}.Command()), done)
	}
	put("a", nil)
	w.settle()
	config := copying("")
	config.Sources[0].Consumer = &jsapi.StreamConsumerSource{Name: "C", DeliverSubject: "d"}
	w.update("M", config)
	w.tick(1e9)
	copier, copied := w.server(1).copier, w.byName("M")
	origin.publish("b", "a")
	w.apply(origin)
	copier.Flush()
	w.apply(copied)
	ended := copier.ConsumerChanging(origin.group, "C")
	put("b", func(*effect.Effect) { ended() })
	copier.Flush()
	origin.publish("b")
	w.tick(1e9)
	if _, kept := origin.stored[1]; !kept || len(copied.stored) != 2 {
		t.Errorf("the job that was never copied is kept: %t; the copy has %d of 2", kept, len(copied.stored))
	}
}

func TestNextLeaderAcknowledgesTheFirstJobsOfTheUsersConsumer(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention)
	config := &jsapi.ConsumerConfig{Durable: "C", DeliverSubject: "d", AckPolicy: jsapi.AckFlowControl, MaxAckPending: 1}
	origin.propose(new(command.PutConsumerArgs{Name: "C", Config: config.AppendJSON(nil)}.Command()), nil)
	w.settle()
	sourcing := copying("")
	sourcing.Sources[0].Consumer = &jsapi.StreamConsumerSource{Name: "C", DeliverSubject: "d"}
	w.update("M", sourcing)
	w.tick(1e9)
	origin.publish("a")
	w.apply(origin)
	w.server(1).copier.Flush()
	w.lead("O", 2)
	w.tick(1e9)
	if copied := len(w.byName("M").stored); copied != 1 || len(origin.stored) > 0 {
		t.Errorf("the copy has %d of 1 job, and the queue still has %d", copied, len(origin.stored))
	}
}

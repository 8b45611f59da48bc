package jetstream

import (
	"errors"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/delivery"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
)

func startDeliveries() (*multirafttest.Server, *deliveries, delivery.PullRequest) {
	s := multirafttest.New(jsapi.StreamConfig{})
	pull := delivery.PullRequest{Group: s.Stream.ID, Consumer: s.AddConsumer().ID(), Reply: "r", Body: []byte("2")}
	service := serve(s, Config{Boot: 1})
	service.observer.StreamServed(s.Stream)
	s.OnEffect = service.observer.Effect
	return s, service.deliveries, pull
}

func TestDeliveryIsRecordedBeforeItIsSent(t *testing.T) {
	s, d, pull := startDeliveries()
	s.Store("one")
	s.Store("two")
	d.dispatcher.Pull(s.Step.Mono, pull)
	d.dispatcher.Flush(s.Step.Mono)
	s.Clients.Expect(t)
	s.Sync()
	s.Clients.Expect(t, "r one", "r two")
}

func TestFailedLogRefusesDeliveries(t *testing.T) {
	s, d, pull := startDeliveries()
	s.FailLog()
	if d.Propose(pull.Group, &command.Command{Kind: command.Deliver, Consumer: pull.Consumer, Count: 1}) {
		t.Error("the delivery was accepted")
	}
}

func TestUnreadableMessageIsRetriedAndNotSkipped(t *testing.T) {
	s, d, pull := startDeliveries()
	s.Store(strings.Repeat("x", multiraft.KeepBytesMin))
	s.Stream.Index.Evict(0)
	s.Store("cached")
	d.dispatcher.Pull(s.Step.Mono, pull)
	d.dispatcher.Flush(s.Step.Mono)
	for attempt := range 3 {
		ops := s.Sync()
		if len(ops) != 1 || ops[0].Kind != event.Fetch {
			t.Fatalf("attempt %d: got %d disk operations, want one read", attempt, len(ops))
		}
		s.Groups.HandleCompletion(&event.Completion{Kind: event.Fetch, Ticket: ops[0].Ticket, Group: pull.Group, Err: errors.New("I/O error")})
		s.Clients.Expect(t)
		d.retryReads()
	}
}

// coldDelivery starts a delivery of a message that is not cached, and returns a function that fails the reads under way.
func coldDelivery(s *multirafttest.Server, d *deliveries, pull delivery.PullRequest) func() int {
	s.Store(strings.Repeat("x", multiraft.KeepBytesMin))
	s.Stream.Index.Evict(0)
	d.dispatcher.Pull(s.Step.Mono, pull)
	d.dispatcher.Flush(s.Step.Mono)
	return func() (failed int) {
		for _, op := range s.Sync() {
			if op.Kind == event.Fetch {
				failed++
				s.Groups.HandleCompletion(&event.Completion{Kind: event.Fetch, Ticket: op.Ticket, Group: pull.Group, Err: errors.New("I/O error")})
			}
		}
		return failed
	}
}

// Each timer retries all reads, so one for each failure would multiply them every second.
func TestFailedReadsShareOneTimer(t *testing.T) {
	s, d, pull := startDeliveries()
	fail := coldDelivery(s, d, pull)
	d.Fetch(pull.Group, 1, 1000) // as for another consumer
	failed, armed := fail(), 0
	for timer, ok := s.Step.Timers.Pop(s.Step.Mono + readRetryNanos); ok; timer, ok = s.Step.Timers.Pop(s.Step.Mono + readRetryNanos) {
		if timer.Kind == step.TimerUnreadable {
			armed++
		}
	}
	if failed != 2 || armed != 1 {
		t.Errorf("%d failed reads have %d timers", failed, armed)
	}
}

func TestFailedReadsEndWithTheirConsumer(t *testing.T) {
	s, d, pull := startDeliveries()
	fail := coldDelivery(s, d, pull)
	before := fail()
	s.Apply(s.Stream, command.DeleteConsumerArgs{Name: "C"}.Command())
	d.retryReads()
	if after := fail(); before != 1 || after != 0 {
		t.Errorf("%d of %d reads were retried", after, before)
	}
}

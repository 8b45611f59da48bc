package supply

import (
	"errors"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/node/delivery"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/replica"
	"weir/node/roomtest"
)

func start() (*roomtest.Server, *Supply, delivery.PullRequest) {
	s := roomtest.New(jsapi.StreamConfig{})
	pull := delivery.PullRequest{Group: s.Stream.ID, Consumer: s.AddConsumer().ID(), Reply: "r", Body: []byte("2")}
	supply := New(Parts{Step: s.Step, Tenants: s.Tenants, Groups: s.Groups, Callbacks: s.Callbacks}, delivery.Config{Boot: 1})
	supply.Desk.StreamLed(s.Step.Mono, s.Stream.ID)
	s.OnEffect = func(g *groups.Group, _ *replica.Batch, f *effect.Effect) {
		if f.Kind != effect.Result {
			supply.Desk.Apply(s.Step.Mono, g.ID, f)
		}
	}
	return s, supply, pull
}

func TestDeliveryIsRecordedBeforeItIsSent(t *testing.T) {
	s, supply, pull := start()
	s.Store("one")
	s.Store("two")
	supply.Desk.Pull(s.Step.Mono, pull)
	supply.Desk.Flush(s.Step.Mono)
	s.Clients.Expect(t)
	s.Sync()
	s.Clients.Expect(t, "r one", "r two")
}

func TestFailedLogRefusesDeliveries(t *testing.T) {
	s, supply, pull := start()
	s.FailLog()
	if supply.Propose(pull.Group, &command.Command{Kind: command.Deliver, Consumer: pull.Consumer, Count: 1}) {
		t.Error("the delivery was accepted")
	}
}

func TestUnreadableMessageIsRetriedAndNotSkipped(t *testing.T) {
	s, supply, pull := start()
	s.Store(strings.Repeat("x", groups.KeepBytesMin))
	s.Stream.Index.Evict(0)
	s.Store("cached")
	supply.Desk.Pull(s.Step.Mono, pull)
	supply.Desk.Flush(s.Step.Mono)
	for attempt := range 3 {
		ops := s.Sync()
		if len(ops) != 1 || ops[0].Kind != event.Fetch {
			t.Fatalf("attempt %d: got %d disk operations, want one read", attempt, len(ops))
		}
		s.Groups.Done(&event.Completion{Kind: event.Fetch, Ticket: ops[0].Ticket, Group: pull.Group, Err: errors.New("I/O error")})
		s.Clients.Expect(t)
		supply.RetryReads()
	}
}

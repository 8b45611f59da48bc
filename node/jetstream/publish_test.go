package jetstream

import (
	"strings"
	"testing"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/broker/bridge"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft/multirafttest"
)

func startIngest(config jsapi.StreamConfig) (*multirafttest.Server, *ingest) {
	s := multirafttest.New(config)
	service := serve(s, Config{Domain: "hub"})
	s.OnEffect = service.observer.Effect
	return s, service.ingest
}

func withHeader(fields string) *bridge.Message {
	m := multirafttest.Message("s", "r", "x")
	m.Header = []byte("NATS/1.0\r\n" + fields + "\r\n\r\n")
	return m
}

func TestPubAcksFollowTheSyncInOrder(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	for _, fields := range []string{"Nats-Msg-Id: a", "Nats-Msg-Id: a", "Nats-Expected-Last-Sequence: 0", "Nats-Expected-Last-Sequence: 1"} {
		in.Captured(s.Stream.ID, withHeader(fields))
	}
	s.Clients.Expect(t)
	s.Sync()
	s.Clients.Expect(t, `"domain":"hub"`, `"duplicate"`, "wrong last sequence: 1", `"seq":2`)
}

func TestNoAckSuppressesAcksAndErrors(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{NoAck: true})
	in.Captured(s.Stream.ID, multirafttest.Message("s", "r", "stored"))
	s.Sync()
	s.FailLog()
	in.Captured(s.Stream.ID, multirafttest.Message("s", "r", "rejected"))
	s.Clients.Expect(t)
}

func TestFailedLogAcknowledgesNothing(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	in.Captured(s.Stream.ID, multirafttest.Message("s", "before", ""))
	s.FailLog()
	in.Captured(s.Stream.ID, multirafttest.Message("s", "after", ""))
	s.Clients.Expect(t, `after {"error"`)
}

func TestStorageLimitCountsMessagesInFlight(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	s.LimitStorage(1500)
	in.Captured(s.Stream.ID, multirafttest.Message("s", "first", strings.Repeat("x", 1000)))
	in.Captured(s.Stream.ID, multirafttest.Message("s", "second", strings.Repeat("x", 1000)))
	s.Sync()
	s.Clients.Expect(t, `second {"error"`, `first {"stream"`)
}

func TestMessageBehindForwardedOnesIsOnlyForwarded(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	holdInRelay(t, s, in.forwarder)
	in.Captured(s.Stream.ID, multirafttest.Message("s", "r", ""))
	s.Sync()
	s.Clients.Expect(t)
	if waiting, stored := in.forwarder.Relay.Waiting(), s.Stream.Stream.State().Msgs; waiting != 2 || stored != 0 {
		t.Errorf("%d messages are in the relay and %d stored, want 2 and 0", waiting, stored)
	}
}

func TestForwardedMessageOnAFormerSubjectIsRoutedAgain(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	in.storeForwarded(s.Stream, multirafttest.Message("former", "r", "x"), forward.Source{})
	in.storeForwarded(s.Stream, multirafttest.Message("s", "r", "y"), forward.Source{})
	s.Sync()
	s.Clients.Expect(t, "former x", `"seq":1`)
}

func TestMarkOfAForwardedCaptureIsNeverStored(t *testing.T) {
	storedBytes := func(version rules.Version, hdr []byte) uint64 {
		s := multirafttest.NewAt(version, jsapi.StreamConfig{})
		m := multirafttest.Message("s", "", "x")
		m.Header = hdr
		serve(s, Config{}).ingest.storeForwarded(s.Stream, m, forward.Source{})
		s.Sync()
		return s.Stream.Stream.State().Bytes
	}
	for _, version := range []rules.Version{rules.Oldest, rules.Latest} {
		if got, want := storedBytes(version, header.MarkCaptured(nil, 7)), storedBytes(version, nil); got != want || got == 0 {
			t.Errorf("at version %v, the message has %d bytes, and %d without a mark", version, got, want)
		}
	}
}

func TestAtomicBatch(t *testing.T) {
	for _, c := range []struct {
		name    string
		between func(*multirafttest.Server, *ingest)
		want    []string
		stored  uint64
	}{
		{"committed", func(*multirafttest.Server, *ingest) {}, []string{`"count":2`}, 2},
		{"leadership lost", func(s *multirafttest.Server, in *ingest) { in.dropAtomic(s.Stream) }, []string{"incomplete"}, 0},
		{"over the limit as a whole", func(s *multirafttest.Server, _ *ingest) { s.LimitStorage(150) }, []string{"limits exceeded"}, 0},
		{"idle", func(s *multirafttest.Server, in *ingest) {
			s.Advance(in.limits.Idle())
			in.abandonIdle()
		}, []string{"BATCH_ABANDONED", "incomplete"}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, in := startIngest(jsapi.StreamConfig{AllowAtomic: true})
			in.Captured(s.Stream.ID, withHeader("Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1"))
			s.Sync()
			s.Clients.Expect(t, "r ")
			c.between(s, in)
			in.Captured(s.Stream.ID, withHeader("Nats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1"))
			s.Sync()
			s.Clients.Expect(t, c.want...)
			if got := s.Stream.Stream.State().Msgs; got != c.stored {
				t.Errorf("stored %d messages, want %d", got, c.stored)
			}
		})
	}
}

func TestPublishDoesNotAllocate(t *testing.T) {
	s, in := startIngest(jsapi.StreamConfig{})
	m := multirafttest.Message("s", "r", "x")
	if n := testing.AllocsPerRun(1000, func() { in.Captured(s.Stream.ID, m) }); n != 0 {
		t.Errorf("%v allocations per message", n)
	}
}

// TestOtherAccountsCannotShowASubjectOfTheStream sends what a leaf node can: a delivery to "s" that shows another subject.
func TestOtherAccountsCannotShowASubjectOfTheStream(t *testing.T) {
	for _, c := range []struct {
		exported, imported bool
		shown, want        string
	}{
		{true, false, "private", "s"}, {false, true, "private", "s"}, {true, false, "foreign", "foreign"}, {false, false, "private", "private"},
	} {
		s, in := startIngest(jsapi.StreamConfig{})
		s.Stream.Entry.Config.Subjects = []string{"s", "private"}
		m := multirafttest.Message("s", "", "x")
		m.Subject, m.Exported, m.Imported = []byte(c.shown), c.exported, c.imported
		in.Captured(s.Stream.ID, m)
		s.Sync()
		if stored, _ := s.Stream.Stream.Get(1); stored.Subject != c.want {
			t.Errorf("%+v: stored under %q", c, stored.Subject)
		}
	}
}

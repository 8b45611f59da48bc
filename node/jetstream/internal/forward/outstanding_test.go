package forward

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// keeper is a server that keeps what it passes to a leader which answers only when the test says so.
type keeper struct {
	calm
	relay   *Relay
	passed  int
	last    address // of the last message, or zero
	notKept int
	confirm func(applied uint64, confirmed bool)
}

func newKeeper() *keeper {
	k := &keeper{}
	k.relay = newRelay(k)
	return k
}

func (*keeper) Self() ident.Server                                  { return 1 }
func (*keeper) Leader(ident.Group) ident.Server                     { return 2 }
func (*keeper) Keeps(ident.Server, ident.Group) (logPosition, bool) { return logPosition{}, true }
func (*keeper) LeaderTerm(ident.Group) uint64                       { return 1 }
func (*keeper) HasInterest(*Message) bool                           { return true }
func (*keeper) Execute(ident.Group, *Message)                       { panic("another server leads") }
func (*keeper) SendBarrier(ident.Server, ident.Group)               { panic("the leader stays") }
func (*keeper) Refuse(ident.Group, *Message, refusal)               { panic("there is room in the queue") }
func (k *keeper) LeafLink(ident.Conn) ident.Conn                    { return 0 }
func (k *keeper) NotKept(*Message)                                  { k.notKept++ }

func (k *keeper) SendConfirm(_ ident.Server, _ ident.Group, done func(uint64, bool)) {
	k.confirm = done
}

func (k *keeper) Pass(_ ident.Server, _ ident.Group, m *Message) bool {
	k.passed++
	k.last = address{}
	k.last.parse(m.Reply)
	return true
}

func TestPublishesWaitForRoomToBeKept(t *testing.T) {
	k := newKeeper()
	m := Message{Payload: make([]byte, 1<<20)}
	const fitting = KeptBytesMax >> 20
	for range fitting + 3 {
		k.relay.Send(1, group, new(m))
	}
	if k.passed != fitting || k.relay.Waiting() != 3 {
		t.Fatalf("%d publishes were passed, and %d wait", k.passed, k.relay.Waiting())
	}

	k.relay.Send(1, group+1, new(m))
	if k.passed != fitting+1 {
		t.Error("the publish for another stream waits too")
	}

	k.confirm(9, true)
	k.relay.Audit()
	if k.relay.Waiting() != 0 {
		t.Errorf("%d publishes wait after the confirmation", k.relay.Waiting())
	}
}

// The replicas have room for keptPublishesMax results, however small the publishes are.
func TestServerKeepsNoMorePublishesThanReplicasKeepResults(t *testing.T) {
	k := newKeeper()
	var m Message
	for k.relay.Waiting() == 0 && k.passed <= keptPublishesMax {
		m = Message{}
		k.relay.Send(1, group, &m)
	}
	if k.passed > keptPublishesMax {
		t.Errorf("%d publishes are kept", k.passed)
	}
}

func TestRequestsBeyondTheBoundArePassedWithoutACopy(t *testing.T) {
	k := newKeeper()
	m := Message{Request: true, Subject: []byte("$JS.API.STREAM.INFO.S"), Reply: []byte("r"), Payload: make([]byte, 1<<20)}
	const fitting = KeptBytesMax >> 20
	for range fitting + 3 {
		k.relay.Send(1, group, new(m))
	}

	k.relay.Audit()
	if k.passed != fitting+3 || k.notKept != 3 || k.last.number != 0 {
		t.Errorf("%d requests were passed, %d without a copy; the last has the address %+v", k.passed, k.notKept, k.last)
	}
}

func TestKeepingAllocatesNothing(t *testing.T) {
	delivery := &bridge.Message{Reply: []byte("$JS.ACK.S.W.1.1.1.1.0")}
	for name, m := range map[string]*Message{
		"publish": {Subject: []byte("S"), Reply: []byte("r"), Payload: []byte("hello")},
		"ack":     {Request: true, Subject: delivery.Reply, Reply: []byte("r")},
		"pull":    {Request: true, Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.W"), Reply: []byte("r"), Payload: []byte(`{"batch":1}`), From: 5},
	} {
		k := newKeeper()
		allocations := testing.AllocsPerRun(100, func() {
			k.relay.Send(1, group, m)
			k.relay.Responded(&k.last, 0, delivery, false)
		})
		if allocations != 0 || k.relay.Bytes() != 0 {
			t.Errorf("%s: %v allocations each, and %d bytes are left", name, allocations, k.relay.Bytes())
		}
	}
}

func TestCommandsKeepTheirBytesWhileOthersLeave(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q commands
		kept := map[uint64][]byte{}
		for number := uint64(1); number < 200; number++ {
			kept[number] = rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, "payload")
			q.add(&keptCommand{number: number}, &Message{Subject: []byte("S"), Payload: kept[number]})

			for range rapid.IntRange(0, 2).Draw(t, "answers") {
				if q.empty() {
					break
				}
				answered := q.all()[0].number + rapid.Uint64Range(0, 2).Draw(t, "ahead")
				if c := q.find(answered); c != nil {
					c.done = true
					q.trim(func(*keptCommand) {})
					delete(kept, answered)
				}
			}
		}

		for number := range uint64(201) {
			want, isKept := kept[number]
			c := q.find(number)
			if (c != nil) != isKept || isKept && !bytes.Equal(q.message(c).Payload, want) {
				t.Fatalf("command %d is %+v, want it kept: %t, with %q", number, c, isKept, want)
			}
		}
	})
}

// No limit counts empty buffers, so a server with many streams must not hold on to the largest that each has ever needed.
func TestBuffersOutlastATickOnlyWhileTheyAreNeeded(t *testing.T) {
	const burstBytes = 1 << 20
	burst := Message{Reply: []byte("r"), Payload: make([]byte, burstBytes)}
	read := Message{Request: true, Subject: []byte("$JS.API.STREAM.INFO.S"), Reply: []byte("r")}
	for _, c := range []struct {
		name  string
		later Message
		kept  bool
	}{
		{name: "more large publishes", later: burst, kept: true},
		{name: "small publishes", later: Message{Reply: []byte("r"), Payload: []byte("hello")}},
		{name: "reads", later: read},
	} {
		k := newKeeper()
		for _, m := range []Message{burst, c.later, c.later} {
			for range 3 {
				k.relay.Send(1, group, new(m))
				k.relay.Responded(&k.last, 0, &bridge.Message{}, false)
			}
			k.relay.Tick(1)
		}

		size := cap(k.relay.queues[group].sent.commands.data)
		if kept := size >= burstBytes; kept != c.kept {
			t.Errorf("%s: the buffer has %d bytes", c.name, size)
		}
	}
}

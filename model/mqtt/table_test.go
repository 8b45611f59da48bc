package mqtt

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"weir/model/cost"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/containers"
	"weir/model/mqtt/internal/held"
	"weir/model/mqtt/internal/queue"
	"weir/model/mqtt/internal/window"
	"weir/model/rules"
	"weir/spec/buggify"
	"weir/spec/ident"
	_ "weir/spec/testseed"
)

// fixture is a table in a stream that only remembers sizes, with an incremental checkpoint.
type fixture struct {
	*Table
	version  rules.Version
	subjects map[uint64]string
	now      int64
	last     uint64
	sizes    map[uint64]int
	stored   int64
	effects  effect.List
	changed  map[uint64]bool
	sections map[uint64][]byte
	marks    marks.List
	// applied is the number of the last operation of do.
	applied uint64
	// bound, unless nil, completes the batches of do, as a leader would.
	bound func(*Batch)
}

func newFixture() *fixture {
	f := &fixture{now: 1, sizes: map[uint64]int{}, changed: map[uint64]bool{}, sections: map[uint64][]byte{}}
	f.version, f.subjects = rules.Latest, map[uint64]string{}
	f.Table = New(f)
	return f
}

func (f *fixture) Now() int64                           { return f.now }
func (f *fixture) Emit(kind effect.Kind) *effect.Effect { return f.effects.Add(kind) }
func (f *fixture) Rules() rules.Version                 { return f.version }
func (f *fixture) Buggify() *buggify.Replicated         { return nil }
func (f *fixture) Scaled(bound int) int                 { return bound }
func (f *fixture) Footprint(seq uint64) int             { return f.sizes[seq] }
func (f *fixture) Subject(seq uint64) string            { return f.subjects[seq] }
func (f *fixture) Writable() bool                       { return true }
func (f *fixture) HasRoom(*Message) bool                { return true }
func (f *fixture) Changed(section uint64)               { f.changed[section] = true }

func (f *fixture) Store(m *Message) uint64 {
	f.last++
	f.subjects[f.last] = string(m.Subject)
	f.sizes[f.last] = len(m.Payload)
	f.stored += int64(len(m.Payload))
	return f.last
}

func (f *fixture) AdvanceMark(p marks.Position) bool {
	isNew := !f.marks.Passed(p)
	if isNew {
		f.marks.Advance(p)
	}
	return isNew
}

func (f *fixture) Bytes() int64 { return f.stored }

func (f *fixture) Remove(seq uint64) {
	f.stored -= int64(f.sizes[seq])
	delete(f.sizes, seq)
}

func (f *fixture) Size(seq uint64) (int, bool) {
	size, stored := f.sizes[seq]
	return size, stored
}

func (f *fixture) queueOf(clientID string) []Queued {
	return slices.Collect(f.byClientID[clientID].queue.Cursor().All)
}

// reload saves the sections that have changed, and replaces the table by what the checkpoint holds.
func (f *fixture) reload(t rapid.TB) {
	for section := range f.changed {
		delete(f.sections, section)
		if data, exists := f.AppendSection(nil, section); exists {
			f.sections[section] = data
		}
	}
	clear(f.changed)
	if len(f.sections) == 0 {
		return
	}
	if saved, all := slices.Sorted(maps.Keys(f.sections)), slices.Sorted(slices.Values(f.Sections(nil, 0))); !slices.Equal(saved, all) {
		t.Fatalf("the checkpoint has the sections %x, the table %x", saved, all)
	}
	loaded := New(f)
	loaded.bytesMax, loaded.queues.LengthMax, loaded.meter.StepsMax, loaded.queues.RunLength = f.bytesMax, f.queues.LengthMax, f.meter.StepsMax, f.queues.RunLength
	for section, data := range f.sections {
		r := fields.NewReader(data)
		loaded.ReadSection(&r, section, f.has(rules.MQTTPackedQueues))
		if !r.Done() {
			t.Fatalf("section %x is malformed", section)
		}
	}
	if !loaded.Restored() {
		t.Fatal("the sections contradict each other")
	}
	f.Table = loaded
}

// do applies operations of the gateway on server 1, and returns the outcome of the last.
func (f *fixture) do(ops ...Op) Outcome {
	var encoded []byte
	for i := range ops {
		encoded = ops[i].Append(encoded)
	}
	f.effects.Reset()
	b := Batch{Server: 1, Epoch: 1, First: f.applied + 1, Noticed: 1 << 60}
	if f.bound != nil {
		f.bound(&b)
	}
	f.Apply(b.Append(nil), encoded)
	f.applied += uint64(len(ops))
	if notices := f.Gateway(1).Notices; len(notices) > 0 && notices[len(notices)-1].Op == f.applied {
		return notices[len(notices)-1].Outcome
	}
	return Done
}

func connectOp(conn ident.Conn, clientID string) Op {
	return Op{Kind: Connect, Conn: conn, Login: &Login{ClientID: clientID, SessionExpiry: NeverExpires, Window: 1<<16 - 1, QueueMax: QueuedMax}}
}

func subscribeOp(conn ident.Conn, pattern string) Op {
	return Op{Kind: Subscribe, Conn: conn, Filter: Filter{Pattern: pattern}, Options: Options{QoS: 1}}
}

func publishOp(conn ident.Conn, to string, qos uint8, bytes int) Op {
	return Op{Kind: Publish, Conn: conn, Message: Message{Subject: []byte(to), QoS: qos, Payload: make([]byte, bytes)}}
}

func drawMessage(t *rapid.T) Message {
	return Message{
		Subject: []byte(rapid.SampledFrom([]string{"a", "a.b", "c.b", "$d"}).Draw(t, "subject")), Payload: make([]byte, rapid.IntRange(0, 2).Draw(t, "size")),
		QoS: rapid.Uint8Range(0, 2).Draw(t, "qos"), Retain: rapid.Bool().Draw(t, "retain"), Expiry: rapid.Uint32Range(0, 2).Draw(t, "expiry"),
	}
}

func drawOp(t *rapid.T) Op {
	kinds := []OpKind{Connect, Connect, Subscribe, Subscribe, Publish, Publish, Publish, Disconnect, Unsubscribe, Release, Ack, Received, Complete, Discard, Decline}
	kinds = append(kinds, Withhold, Suspend)
	op := Op{Kind: rapid.SampledFrom(kinds).Draw(t, "kind"), Conn: ident.Conn(rapid.IntRange(1, 2).Draw(t, "conn"))}
	expiries := rapid.SampledFrom([]uint32{0, 2, NeverExpires})
	bounds := rapid.SampledFrom([]uint32{1, 2, 3, 4, formerDefault, NoMaxQueued})
	switch op.Kind {
	case Connect:
		op.Login = &Login{
			ClientID: rapid.StringMatching("[w-z]").Draw(t, "client"), Clean: rapid.IntRange(0, 3).Draw(t, "clean") == 0, SessionExpiry: expiries.Draw(t, "expiry"),
			Window: rapid.Uint16Range(1, 3).Draw(t, "window"), QueueMax: bounds.Draw(t, "queue"), WillDelay: rapid.Uint32Range(0, 3).Draw(t, "delay"),
		}
		if rapid.Bool().Draw(t, "will") {
			op.Login.Will, op.Login.WillAuthor = new(drawMessage(t)), rapid.SampledFrom([]string{"", "author"}).Draw(t, "author")
		}
		if rapid.IntRange(0, 7).Draw(t, "claim") == 0 {
			op.Login.Claim = &Claim{Reader: Reader{User: 1, Permissions: 1}}
		} else if user := rapid.Uint64Range(0, 5).Draw(t, "user"); user > 3 {
			op.Login.Claim = &Claim{Reader: Reader{User: 3, Permissions: 3, Digests: Digests{User: user, Permissions: 3}}, Approved: Unapproved}
		}
	case Disconnect:
		op.SessionExpiry, op.DiscardWill = expiries.Draw(t, "expiry"), rapid.Bool().Draw(t, "discard")
	case Withhold:
		op.Message, op.PacketID = drawMessage(t), rapid.Uint16Range(1, 4).Draw(t, "packet")
		op.Reader.Permissions = rapid.Uint32Range(0, 1).Draw(t, "reader")
	case Subscribe, Unsubscribe, Suspend:
		op.Reader.Permissions = rapid.Uint32Range(0, 1).Draw(t, "reader")
		op.Reader.Digests.Permissions = rapid.Uint64Range(0, 2).Draw(t, "digest")
		op.Filter = Filter{
			Pattern: rapid.SampledFrom([]string{">", "a.>", "*.b"}).Draw(t, "pattern"), Group: rapid.SampledFrom([]string{"", "g"}).Draw(t, "group"),
		}
		op.Options = Options{QoS: rapid.Uint8Range(0, 2).Draw(t, "qos"), NoLocal: rapid.Bool().Draw(t, "local"), Identifier: rapid.Uint32Range(0, 1).Draw(t, "id")}
	case Publish:
		op.Message, op.CloseIfRefused = drawMessage(t), rapid.Bool().Draw(t, "close")
		op.Checksum = rapid.Uint32Range(0, 1).Draw(t, "checksum")
		fallthrough
	default:
		op.PacketID = rapid.Uint16Range(1, 4).Draw(t, "packet")
	}
	return op
}

// TestReplicasAgree has two tables apply the same log, of which one gets commands twice and is reloaded from its checkpoint. At the end
// all that they hold is given up, which must leave nothing.
func TestReplicasAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		plain, shaken := newFixture(), newFixture()
		both := []*fixture{plain, shaken}
		bytesMax := rapid.SampledFrom([]int{2500, StateBytesMax}).Draw(t, "bytes")
		stepsMax, run := rapid.SampledFrom([]int{1, 3, stepsPerCommand}).Draw(t, "steps"), rapid.Uint64Range(1, 3).Draw(t, "run")
		for _, f := range both {
			f.bytesMax, f.queues.LengthMax, f.meter.StepsMax, f.queues.RunLength = bytesMax, 6, stepsMax, run
			f.version = rules.V6
		}
		upgradeAt := rapid.IntRange(0, 60).Draw(t, "upgrade")
		batches := []Batch{{Server: 1, First: 1}, {Server: 2, First: 1}}
		for round := range 60 {
			b := &batches[rapid.IntRange(0, 1).Draw(t, "gateway")]
			var ops []byte
			count := 0
			switch rapid.IntRange(0, 24).Draw(t, "event") {
			case 24:
				*b = Batch{Server: b.Server, Epoch: b.Epoch + 1, First: 1}
			case 23:
				b.Expel = true
			default:
				count = rapid.IntRange(1, 4).Draw(t, "ops")
			}
			for range count {
				ops = new(drawOp(t)).Append(ops)
			}
			b.Full = rapid.IntRange(0, 9).Draw(t, "full") == 9
			b.Memory = MemoryBound{}
			if round >= upgradeAt && rapid.IntRange(0, 3).Draw(t, "memory") == 3 {
				b.Memory = MemoryBound{Bytes: 2 * BytesPerMessage, Spared: 1}
			}
			b.Room = Room{}
			if round >= upgradeAt && rapid.IntRange(0, 2).Draw(t, "storage") == 2 {
				b.Room.Storage = StorageBound{Pool: Pool{End: 4, Size: 3}, Ceiling: 5, Offline: 1, Connected: window.Overhead + 2}
			}
			header, elapsed := b.Append(nil), rapid.SampledFrom([]time.Duration{0, 0, 0, 0, time.Second, time.Second, SlowConsumerPatience}).Draw(t, "elapsed")
			ticks := rapid.Bool().Draw(t, "tick")
			control := drawControl(t, plain)
			for _, f := range both {
				f.effects.Reset()
				f.now += int64(elapsed)
				if round == upgradeAt {
					f.upgrade()
				}
				if control != nil && round >= upgradeAt {
					f.Control(control)
				}
				if ticks {
					f.Tick()
				}
				f.Apply(header, ops)
			}
			if diff := cmp.Diff(plain.effects.Effects, shaken.effects.Effects); diff != "" {
				t.Fatalf("the effects differ: %s", diff)
			}
			shaken.Apply(header, ops)
			if rapid.Bool().Draw(t, "reload") {
				shaken.reload(t)
			}
			checkEqual(t, plain, shaken)
			b.First += uint64(count)
			if g := plain.Gateway(b.Server); g != nil && g.Epoch == b.Epoch && rapid.Bool().Draw(t, "noticed") {
				b.Noticed = g.Noticed + uint64(len(g.Notices))
			}
			if b.Expel {
				*b = Batch{Server: b.Server, Epoch: b.Epoch + 1, First: 1}
			}
		}
		checkArchive(t, shaken)
		checkLeavesNothing(t, shaken)
	})
}

func checkEqual(t *rapid.T, a, b *fixture) {
	if a.Digest() != b.Digest() || a.Stats() != b.Stats() || a.Deadline() != b.Deadline() || a.StateBytes() != b.StateBytes() {
		t.Fatalf("the tables differ: %+v and %+v", a.Stats(), b.Stats())
	}
	heldByA, heldByB := maps.Collect(a.held.All), maps.Collect(b.held.All)
	same := func(a, b held.Message) bool { return a.Holders == b.Holders && a.Expires() == b.Expires() }
	if !maps.EqualFunc(heldByA, heldByB, same) || !maps.Equal(a.sizes, b.sizes) {
		t.Fatalf("the holders differ: %v and %v", heldByA, heldByB)
	}
	needed := slices.DeleteFunc(slices.Sorted(maps.Keys(heldByA)), func(seq uint64) bool { return heldByA[seq].Removed() })
	if stored := slices.Sorted(maps.Keys(a.sizes)); !slices.Equal(needed, stored) {
		t.Fatalf("the messages %v are held, and %v stored", needed, stored)
	}
	a.Audit()
	b.Audit()
	connected := map[string]bool{}
	for _, s := range a.byClientID {
		if client := a.clientOf(s.id); s.gateway != nil && connected[client] {
			t.Fatalf("the client %q has two connections", client)
		} else if s.gateway != nil {
			connected[client] = true
		}
		load := s.window.Load()
		if load.Unacked > load.UnackedMax && !slices.ContainsFunc(s.window.Deliveries(), func(d Delivery) bool { return d.Received }) || s.gateway == nil && len(s.Offered(0)) > 0 {
			t.Fatalf("session %q has %d unacknowledged deliveries in a window of %d", s.id, load.Unacked, load.UnackedMax)
		}
		source, _ := s.nextSource()
		hasRoom := source != nil && s.window.Admits(1) || source == &s.mailbox && len(s.memberships) == 0 && s.window.Admits(s.queue.Front().QoS)
		hasRoom = hasRoom && (s.leaf == nil || !s.leaf.waitsForStream(new(source.queue.Front())))
		if s.gateway != nil && hasRoom && len(s.window.Unoffered()) == 0 && s.advanceAt == 0 {
			t.Fatalf("a message waits for session %q, which has room", s.id)
		}
	}
}

func checkLeavesNothing(t *rapid.T, f *fixture) {
	f.ExpelAll()
	for _, clientID := range slices.Sorted(maps.Keys(f.byClientID)) {
		f.byClientID[clientID].end()
	}
	for _, to := range []string{"a", "a.b", "c.b", "$d"} {
		f.retained.Clear([]byte(to))
	}
	f.endCommand()
	for f.timers.Due(f.now) {
		f.Tick()
	}
	f.Control(WillsRouted(f.UnroutedWills()))
	if f.Stats() != (Stats{}) || f.StateBytes() != 0 || f.sum|f.held.Sum()|f.retained.Sum() != 0 || len(f.sizes) > 0 || f.Deadline() != 0 || f.routes.byPattern.Len() > 0 {
		t.Fatalf("%+v, %d bytes and the messages %v are left", f.Stats(), f.StateBytes(), f.sizes)
	}
}

func TestOperationsAfterAGapEndTheEpoch(t *testing.T) {
	f := newFixture()
	f.do(connectOp(1, "a"))
	f.applied++
	f.do(connectOp(2, "b"))
	if g := f.Gateway(1); !g.Expelled || f.Stats() != (Stats{Sessions: 1}) {
		t.Fatalf("expelled: %v, %+v", g.Expelled, f.Stats())
	}
}

func TestAPacketIDIsNotReusedWhileItIsInFlight(t *testing.T) {
	f := newFixture()
	f.version = rules.V6 // later ones skip it
	f.do(connectOp(1, "a"), subscribeOp(1, "t"), publishOp(1, "t", 1, 0))
	for number := uint64(2); number <= window.PacketIDs; number++ {
		f.do(publishOp(1, "t", 1, 0), Op{Kind: Ack, Conn: 1, PacketID: PacketID(number)})
	}
	f.do(publishOp(1, "t", 1, 0), publishOp(1, "t", 1, 0))
	s := f.Gateway(1).Session(1)
	if offered := s.Offered(0); len(offered) != 1 || !s.Behind() {
		t.Fatalf("%+v are offered while the first packet id is in use", offered)
	}
	f.do(Op{Kind: Ack, Conn: 1, PacketID: 1}, Op{Kind: Ack, Conn: 1, PacketID: 2})
	if offered := s.Offered(0); len(offered) != 1 || offered[0].Number != window.PacketIDs+1 || PacketID(offered[0].Number) != 1 {
		t.Fatalf("%+v are offered after the packet ids have wrapped around", offered)
	}
}

func TestTheWindowIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		message Op
		offered int
	}{
		"by bytes": {publishOp(1, "t", 1, WindowBytesMax/4), 4},
		"at QoS 0": {publishOp(1, "t", 0, 1), window.UnconfirmedMax},
	} {
		f := newFixture()
		f.do(connectOp(1, "a"), subscribeOp(1, "t"))
		f.do(slices.Repeat([]Op{c.message}, c.offered+2)...)
		f.do(Op{Kind: Discard, Conn: 1, PacketID: 1})
		if got := len(f.Gateway(1).Session(1).Offered(0)); got != c.offered || f.Stats().Queued != 1 {
			t.Errorf("%s: %d are offered and %d queued, want %d and 1", name, got, f.Stats().Queued, c.offered)
		}
	}
}

func TestTheWindowOfALoginSurvivesACheckpoint(t *testing.T) {
	f := newFixture()
	connect := connectOp(1, "a")
	connect.Login.WindowBytes = 3 * WindowBytesMax
	f.do(connect, subscribeOp(1, "t"))
	f.reload(t)
	f.do(slices.Repeat([]Op{publishOp(1, "t", 1, WindowBytesMax)}, 4)...)
	if s := f.Gateway(1).Session(1); len(s.Offered(0)) != 3 || !s.LimitedByBytes() {
		t.Errorf("%d are offered, want 3 and a full window", len(s.Offered(0)))
	}
}

func TestOnlyLongQueuesLoseMessagesAtTheBoundOfTheAccount(t *testing.T) {
	f := newFixture()
	f.queues.LengthMax, f.version = 30, rules.V6
	for i, name := range []string{"long", "short"} {
		conn := ident.Conn(i + 1)
		f.do(connectOp(conn, name), subscribeOp(conn, name), Op{Kind: Disconnect, Conn: conn, SessionExpiry: NeverExpires})
	}
	f.do(connectOp(3, "publisher"))
	f.do(slices.Repeat([]Op{publishOp(3, "long", 1, 1)}, 32)...)
	if at := slices.IndexFunc(f.effects.Effects, func(e effect.Effect) bool { return e.Kind == effect.MQTTDropped }); at < 0 || f.effects.Effects[at].Count != 2 {
		t.Fatalf("the loss of two messages is not reported: %+v", f.effects.Effects)
	}
	f.do(slices.Repeat([]Op{publishOp(3, "short", 1, 1)}, 10)...)
	if long, short := f.queueOf("long"), f.queueOf("short"); len(long) != 30 || long[0].Seq != 3 || len(short) != 10 {
		t.Fatalf("the queues have %d messages from %d on, and %d", len(long), long[0].Seq, len(short))
	}
}

func TestSubscriptionsOfASessionAreBounded(t *testing.T) {
	f := newFixture()
	f.do(connectOp(1, "a"))
	pattern := func(i int) string { return time.Duration(i).String() }
	for i := range SubscriptionsMax {
		f.do(subscribeOp(1, pattern(i)))
	}
	if more, again := f.do(subscribeOp(1, "more")), f.do(subscribeOp(1, pattern(0))); more != Refused || again != Done || f.Stats().Subscriptions != SubscriptionsMax {
		t.Fatalf("one more: %v, the same again: %v, %+v", more, again, f.Stats())
	}
}

func TestTheFiltersOfASessionFitASection(t *testing.T) {
	const filterBytes = 16 << 10
	const sectionBytes = 1 << 30 // the largest that a checkpoint holds
	f := newFixture()
	f.do(connectOp(1, "a"))
	pattern := func(i int) string { return fmt.Sprintf("%0*d", filterBytes, i) }
	for i := range FilterBytesMax / filterBytes {
		if got := f.do(subscribeOp(1, pattern(i))); got != Done {
			t.Fatalf("filter %d: %v", i, got)
		}
	}
	f.reload(t)
	if got := f.do(subscribeOp(1, "more")); got != Refused {
		t.Fatalf("beyond the bound: %v", got)
	}
	if got := f.do(Op{Kind: Unsubscribe, Conn: 1, Filter: Filter{Pattern: pattern(0)}}, subscribeOp(1, "more")); got != Done {
		t.Fatalf("after an Unsubscribe: %v", got)
	}
	if data, _ := f.AppendSection(nil, codec.SessionSections); len(data)*mailboxesPerSection > sectionBytes/2 {
		t.Fatalf("a session takes %d bytes, which leaves too little of a section for the queues", len(data))
	}
}

func TestOnlySmallWillsAreAcceptedAtAStorageLimit(t *testing.T) {
	for size, want := range map[int]Outcome{SmallWillBytesMax: Done, SmallWillBytesMax + 1: Refused} {
		op := connectOp(1, "a")
		op.Login.Will = &Message{Subject: []byte("w"), Payload: make([]byte, size-len("w"))}
		f := newFixture()
		if got := f.connect(f.gatewayFor(&Batch{Server: 1}, nil), 1, op.Login, true); got != want {
			t.Errorf("a will of %d bytes: %v, want %v", size, got, want)
		}
	}
}

func TestATickEndsABoundedNumberOfSessions(t *testing.T) {
	f := newFixture()
	for i := range containers.DuePerTick + 1 {
		f.do(connectOp(1, time.Duration(i).String()), Op{Kind: Disconnect, Conn: 1, SessionExpiry: 1})
	}
	f.now = f.Deadline()
	for _, left := range []int{1, 0} {
		f.Tick()
		if got := f.Stats().Sessions; got != left {
			t.Fatalf("%d sessions are left, want %d", got, left)
		}
	}
}

// tickOut runs the Ticks that are due, from a checkpoint each, and returns how many there were.
func (f *fixture) tickOut(t *testing.T) (ticks int) {
	for ; f.Deadline() != 0 && f.Deadline() <= f.now; ticks++ {
		f.reload(t)
		f.Tick()
	}
	return ticks
}

func TestAnExpulsionLeavesMostWillsToTicks(t *testing.T) {
	const sessions = 2*containers.DuePerTick + 1
	f := newFixture()
	f.do(connectOp(1, "watcher"), subscribeOp(1, "w"))
	for i := range sessions {
		op := connectOp(ident.Conn(i+2), time.Duration(i).String())
		op.Login.SessionExpiry = 0
		op.Login.Will = &Message{Subject: []byte("w"), QoS: 1}
		f.do(op)
	}
	f.ExpelAll()
	if got := f.Stats(); got.Connected != 0 || got.Queued != containers.DuePerTick {
		t.Fatalf("after the expulsion: %+v", got)
	}
	f.tickOut(t)
	if got := f.Stats(); got.Sessions != 1 || got.Queued != sessions {
		t.Fatalf("after the Ticks: %+v", got)
	}
}

// withLongQueue returns a table in which the messages for the session "a" take three commands to give up.
func withLongQueue(expiry uint32) *fixture {
	f := newFixture()
	f.do(connectOp(1, "a"), subscribeOp(1, "t"), Op{Kind: Disconnect, Conn: 1, SessionExpiry: NeverExpires}, connectOp(2, "publisher"))
	op := publishOp(2, "t", 1, 1)
	op.Message.Expiry = expiry
	f.do(slices.Repeat([]Op{op}, 2*stepsPerCommand+1)...)
	return f
}

func TestACleanStartLeavesALongQueueToTicks(t *testing.T) {
	f := withLongQueue(0)
	op := connectOp(1, "a")
	op.Login.Clean = true
	if got := f.do(op); got != Done || f.Gateway(1).Session(1).Behind() || len(f.sizes) <= stepsPerCommand {
		t.Fatalf("%v, and %d messages are stored", got, len(f.sizes))
	}
	if ticks := f.tickOut(t); ticks != 2 || len(f.sizes) != 0 || f.Stats() != (Stats{Sessions: 2, Connected: 2}) {
		t.Fatalf("after %d Ticks %d messages are stored: %+v", ticks, len(f.sizes), f.Stats())
	}
}

func TestAConnectLeavesManyExpiredMessagesToTicks(t *testing.T) {
	f := withLongQueue(1)
	f.do(publishOp(2, "t", 1, 1))
	f.now += int64(time.Second)
	f.do(connectOp(1, "a"))
	ticks := f.tickOut(t)
	if offered := f.Gateway(1).Session(1).Offered(0); ticks == 0 || len(offered) != 1 || offered[0].Seq != f.last {
		t.Fatalf("after %d Ticks %+v are offered", ticks, offered)
	}
}

func TestACheckpointWritesLittleOfALongQueueAgain(t *testing.T) {
	f := withLongQueue(0)
	f.reload(t)
	op := connectOp(1, "a")
	op.Login.Window = 1
	f.do(op, publishOp(2, "t", 1, 1))
	written := 0
	for section := range f.changed {
		data, _ := f.AppendSection(nil, section)
		written += len(data)
	}
	if most := 10 * queue.RunLength; written > most {
		t.Errorf("%d bytes are written, want at most %d", written, most)
	}
	digest := f.Digest()
	f.reload(t)
	if f.Digest() != digest || !slices.IsSortedFunc(f.queueOf("a"), func(a, b Queued) int { return int(a.Seq) - int(b.Seq) }) {
		t.Error("the checkpoint has another queue")
	}
}

func TestAPublishCostsNothingForSessionsThatDoNotMatch(t *testing.T) {
	workWith := func(sessions int) cost.Work {
		f := newFixture()
		for i := range sessions {
			conn, name := ident.Conn(i+1), time.Duration(i).String()
			f.do(connectOp(conn, name), subscribeOp(conn, "dev."+name+".>"))
		}
		clear(f.changed)
		op := publishOp(1, "dev.7ns.cmd", 1, 1)
		work := f.Estimate(&op) + f.Apply((&Batch{Server: 1, Epoch: 1, First: f.applied + 1}).Append(nil), op.Append(nil))
		if len(f.changed) != 3 {
			t.Errorf("%d sections have changed, want the head and those of the session and the keys", len(f.changed))
		}
		return work
	}
	if few, many := workWith(100), workWith(10_000); few != many {
		t.Fatalf("a publish costs %d beside 100 sessions, and %d beside 10,000", few, many)
	}
}

// FuzzSections checks that no section makes a table panic while it is loaded.
func FuzzSections(f *testing.F) {
	seed := newFixture()
	retained := publishOp(1, "a.b", 2, 1)
	retained.Message.Retain = true
	seed.do(connectOp(1, "a"), subscribeOp(1, "a.>"), retained)
	for _, section := range seed.Sections(nil, 0) {
		data, _ := seed.AppendSection(nil, section)
		f.Add(section, data)
	}
	f.Fuzz(func(_ *testing.T, section uint64, data []byte) {
		table, r := newFixture(), fields.NewReader(data)
		table.ReadSection(&r, section, true)
		if r.Done() {
			table.Restored()
		}
	})
}

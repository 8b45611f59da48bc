package mqtt

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"weir/model/mqtt/internal/window"
	"weir/model/rules"
	"weir/spec/ident"
)

func (f *fixture) upgrade() {
	f.version = rules.Latest
	f.Upgrade()
	f.LiftDefaultBound()
	f.ChargeQueues()
}

func (f *fixture) pass(t *testing.T, d time.Duration) {
	f.now += int64(d)
	f.tickOut(t)
}

func leaveOp(conn ident.Conn) Op {
	return Op{Kind: Disconnect, Conn: conn, SessionExpiry: NeverExpires}
}

// away makes a session that subscribes and leaves.
func (f *fixture) away(clientID string, filter Filter) {
	f.do(connectOp(1, clientID), Op{Kind: Subscribe, Conn: 1, Filter: filter, Options: Options{QoS: 1}}, leaveOp(1))
}

// send publishes messages at QoS 1 from a session that ends afterwards.
func (f *fixture) send(count int, to string, bytes int, expiry uint32) {
	op := publishOp(9, to, 1, bytes)
	op.Message.Expiry = expiry
	f.do(slices.Concat([]Op{connectOp(9, "publisher")}, slices.Repeat([]Op{op}, count), []Op{{Kind: Disconnect, Conn: 9}})...)
}

func (f *fixture) offered(conn ident.Conn) (seqs []uint64) {
	for _, d := range f.Gateway(1).Session(conn).Offered(0) {
		seqs = append(seqs, d.Seq)
	}
	return seqs
}

func expect[T any](t rapid.TB, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got): %s", what, diff)
	}
}

func drawControl(t *rapid.T, f *fixture) []byte {
	switch rapid.IntRange(0, 24).Draw(t, "control") {
	case 18, 19:
		unrouted := f.UnroutedWills()
		return WillsRouted(unrouted[len(unrouted)/2:])
	case 20:
		return f.PlanShortening(BytesPerMessage, 0).Control
	case 21:
		return Limits{Queued: rapid.Uint32Range(1, 4).Draw(t, "queue"), Expiry: rapid.SampledFrom([]uint32{2, NeverExpires}).Draw(t, "expiry")}.Control()
	case 22:
		return f.PlanEviction(2, 0).Control
	case 23:
		return EndSession("x")
	case 24:
		return RemoveRetained(Filter{Pattern: "a.>"})
	}
	return nil
}

// restored returns a table with the same messages and the records of an archive, each applied twice, and whether all were accepted.
func (f *fixture) restored(t rapid.TB, archive []byte) (_ *fixture, ok bool) {
	next := newFixture()
	next.now, next.last, next.sizes, next.subjects = f.now, f.last, maps.Clone(f.sizes), maps.Clone(f.subjects)

	ok = true
	for number := uint64(1); ok && len(archive) > 0; number++ {
		var control []byte
		control, archive = NextRecord(archive, number)
		_, _, ok = next.Control(control)
		next.Control(control)

		digest := next.Digest()
		next.reload(t)
		expect(t, "digest after a reload", next.Digest(), digest)
	}
	return next, ok
}

// lasting describes what a backup has to keep.
func (f *fixture) lasting() (lines []string) {
	for _, s := range f.mailboxesByAge() {
		if s.ended {
			continue
		}
		state, shared := s.owner.layout()
		add := func(values ...any) { lines = append(lines, fmt.Sprintln(s.id, shared, values)) }
		if shared == 0 {
			add(state.expiry, s.window.Counters().LastNumber, slices.Sorted(maps.Keys(state.unreleased)))
		}
		for _, sub := range state.subscriptions {
			add(sub.Filter, sub.Options, sub.want&^WantedBySlowStream, sub.Reader.withoutDigests()) // that want ends with the connection
		}
		for _, d := range s.window.Deliveries() {
			if d.QoS > 0 {
				add(d.Queued, d.Run, d.Number, d.Received)
			}
		}
		position := 0
		for m := range s.queue.Cursor().All {
			if _, stored := f.Size(m.Seq); stored {
				position++
				add(position, m, f.held.Get(m.Seq).Expires())
			}
		}
	}

	for r := range f.Retained(Filter{}) {
		lines = append(lines, fmt.Sprint(r))
	}
	slices.Sort(lines)
	return lines
}

// checkArchive restores a table, and then does so from a damaged archive, which must at least give a consistent one.
func checkArchive(t *rapid.T, f *fixture) {
	capture, _ := f.Capture()
	archive := capture.Archive()
	expect(t, "within the announced size", len(archive) <= capture.Bytes, true)
	next, ok := f.restored(t, archive)
	expect(t, "accepted", ok, true)
	expect(t, "restored", next.lasting(), f.lasting())
	checkLeavesNothing(t, next)

	archive[rapid.IntRange(0, len(archive)-1).Draw(t, "damaged")] = rapid.Byte().Draw(t, "damage")
	next, _ = f.restored(t, archive)
	next.do(connectOp(1, "w"), connectOp(2, "x"), publishOp(1, "a", 1, 1))
	next.Tick()
	digest := next.Digest()
	next.reload(t)
	expect(t, "digest after damage", next.Digest(), digest)
}

func TestACaptureOutlastsChanges(t *testing.T) {
	f := newFixture()
	f.queues.RunLength = 4
	f.away("a", Filter{Pattern: "t"})
	f.send(10, "t", 1, 0)
	capture, _ := f.Capture()
	before := capture.Archive()

	f.send(10, "t", 1, 0)
	f.do(connectOp(1, "a"), leaveOp(1))
	f.send(10, "t", 1, 0)
	expect(t, "archive", capture.Archive(), before)
}

func TestACaptureSharesTheRunsThatStillWait(t *testing.T) {
	f := newFixture()
	f.queues.RunLength = 4
	f.away("a", Filter{Pattern: "t"})
	f.send(12, "t", 1, 0)
	capture, _ := f.Capture()
	runBytes := func(from int) (bytes int) {
		for _, r := range capture.runs[from:] {
			bytes += len(r.run)
		}
		return bytes
	}
	expect(t, "the runs", len(capture.runs), 3)

	f.send(12, "t", 1, 0)
	for gone := range 4 {
		expect(t, fmt.Sprint("the shared bytes without ", gone, " runs"), capture.SharedBytes(), runBytes(gone))
		for range f.queues.RunLength {
			f.byClientID["a"].pop()
		}
	}
}

// BenchmarkCapture measures the step in which a backup of 50,000 sessions begins.
func BenchmarkCapture(b *testing.B) {
	f := newFixture()
	for i := range 50_000 {
		f.away(fmt.Sprint("device-", i), Filter{Pattern: "t"})
	}
	f.send(1000, "t", 1, 0)

	for b.Loop() {
		f.Capture()
	}
}

func TestARecordHoldsTheLargestSession(t *testing.T) {
	const perSubscription, perPacketID, perDelivery = 32, 18, 44
	if most := FilterBytesMax + SubscriptionsMax*perSubscription + window.PacketIDs*(1+perPacketID+perDelivery); most > RecordBytesMax {
		t.Fatalf("a session may take %d bytes", most)
	}
}

func TestTheLargestAbsentSessionPays(t *testing.T) {
	f := newFixture()
	for _, name := range []string{"small", "large", "expired", "slow"} {
		f.away(name, Filter{Pattern: name})
	}
	slow := connectOp(2, "slow")
	slow.Login.Window = 1
	f.do(slow)

	f.send(30, "small", 10, 0)
	f.send(1, "expired", 10, 0)
	f.send(50, "expired", 100, 1)
	f.send(10, "large", 100, 0)
	f.send(50, "slow", 100, 0)
	f.pass(t, 2*time.Second)

	plan := f.PlanEviction(650, 0)
	f.Control(plan.Control)
	f.Control(plan.Control)
	expect(t, "freed", plan.Bytes, 700)
	losers := f.MostDropped(10)
	expect(t, "losers", len(losers), 1)
	expect(t, "the loser", fmt.Sprintln(losers[0].ClientID, losers[0].Dropped, f.queueOf("large")[0].Seq), "large 7 89\n")
	f.reload(t)
	expect(t, "losers after a restart", len(f.MostDropped(10)), 1)
	expect(t, "plan while all that is left is spared", f.PlanEviction(100, 610).Control, nil)
}

func TestAnEvictionDropsOnlyWhatFreesStorage(t *testing.T) {
	f := newFixture()
	f.away("a", Filter{Pattern: "t"})
	f.away("b", Filter{Pattern: "t"})
	f.send(5, "t", 100, 0)

	f.Control(f.PlanEviction(200, 0).Control)
	expect(t, "queues and stored messages", []int{len(f.queueOf("a")), len(f.queueOf("b")), len(f.sizes)}, []int{3, 3, 3})

	f.do(connectOp(1, "b"))
	expect(t, "plan while a connection holds the same", f.PlanEviction(200, 0).Control, nil)
}

func TestAnEvictionBeginsWithWhatWasInFlight(t *testing.T) {
	f := newFixture()
	connect := connectOp(1, "a")
	connect.Login.Window = 3
	f.do(connect, Op{Kind: Subscribe, Conn: 1, Filter: Filter{Pattern: "t"}, Options: Options{QoS: 2}}, publishOp(1, "t", 2, 100))
	f.send(3, "t", 100, 0)
	f.do(leaveOp(1))
	f.reload(t)

	plan := f.PlanEviction(200, 0)
	f.Control(plan.Control)
	f.Control(plan.Control)
	expect(t, "stored", slices.Sorted(maps.Keys(f.sizes)), []uint64{3, 4})
	expect(t, "dropped", f.byClientID["a"].droppedEver, 2)

	f.do(connect)
	expect(t, "offered", f.offered(1), []uint64{0, 3, 4})
	expect(t, "the first is a PUBREL", f.byClientID["a"].window.Deliveries()[0].Received, true)
}

func TestExpiredMessagesFreeStorageAndDisplaceNothing(t *testing.T) {
	f := newFixture()
	f.away("a", Filter{Pattern: "t"})
	f.Control(Limits{Queued: 10, Expiry: NeverExpires}.Control())
	f.send(1, "t", 1, 0)
	f.send(9, "t", 1, 1)

	f.pass(t, time.Second)
	expect(t, "stored", len(f.sizes), 1)

	f.send(2, "t", 1, 0)
	f.do(connectOp(1, "a"))
	expect(t, "offered", f.offered(1), []uint64{1, 11, 12})
}

func TestLimitsReachAbsentSessions(t *testing.T) {
	f := newFixture()
	f.away("a", Filter{Pattern: "t"})
	f.send(10, "t", 1, 0)

	f.Control(Limits{Queued: 4, Expiry: 10}.Control())
	f.pass(t, 9*time.Second)
	expect(t, "queued under the lower limit", f.Stats().Queued, 4)

	f.Control(Limits{Queued: 6, Expiry: 20}.Control())
	f.send(5, "t", 1, 0)
	f.pass(t, 10*time.Second)
	expect(t, "queued under the higher limit", f.Stats().Queued, 6)

	f.pass(t, time.Second)
	expect(t, "20 s after it has left", f.Stats(), Stats{})
}

func TestABroadcastTakesAByteForEachSession(t *testing.T) {
	const sessions, broadcasts = 20, 2000
	f := newFixture()
	f.queues.LengthMax = sessions * broadcasts / (PackedQueuedMax / QueuedMax)
	for i := range sessions {
		f.away(fmt.Sprint(i), Filter{Pattern: "t"})
	}
	f.version = rules.V15 // which fills the queues to the bound
	f.send(broadcasts+1, "t", 1, 0)
	f.reload(t)

	bytes := 0
	for _, data := range f.sections {
		bytes += len(data)
	}
	expect(t, "queued at the bound of the account", f.Stats().Queued, sessions*broadcasts)
	expect(t, "bytes for each", bytes/f.Stats().Queued, 1)
}

func TestDeliveriesGoOnPastMissingAcknowledgements(t *testing.T) {
	f := newFixture()
	f.do(connectOp(1, "a"), subscribeOp(1, "t"))
	s := f.byClientID["a"]
	missing := []uint64{1, 2, window.PacketIDs + 5}

	for range 2*window.PacketIDs + 10 {
		f.do(publishOp(1, "t", 1, 0))
		if !slices.Contains(missing, f.last) {
			f.do(Op{Kind: Ack, Conn: 1, PacketID: PacketID(s.window.Counters().LastNumber)})
		}
	}
	expect(t, "unacknowledged", f.offered(1), missing)
	expect(t, "waiting", s.Behind(), false)
}

func TestAMemberGetsWhatWaitsForItsGroup(t *testing.T) {
	for _, version := range []rules.Version{rules.V6, rules.Latest} {
		f := newFixture()
		f.version = version
		for _, name := range []string{"a", "b", "c"} {
			f.away(name, Filter{Pattern: "t", Group: "g"})
		}
		f.do(connectOp(1, "a"))
		f.send(1, "t", 1, 0)
		f.do(leaveOp(1))
		f.send(5, "t", 1, 0)
		f.reload(t)
		if version == rules.V6 {
			f.upgrade()
		}

		f.do(connectOp(2, "b"))
		expect(t, "offered at once", f.offered(2), []uint64{2, 3, 4, 5, 6})
		f.pass(t, HandOverDelay)
		expect(t, "offered later", f.offered(2), []uint64{2, 3, 4, 5, 6, 1})
	}
}

func TestAMemberThatIsHeldUpLeavesItsTurnToAnother(t *testing.T) {
	f := newFixture()
	join := func(conn ident.Conn, pattern string, qos uint8) Op {
		return Op{Kind: Subscribe, Conn: conn, Filter: Filter{Pattern: pattern, Group: "g"}, Options: Options{QoS: qos}}
	}
	busy := connectOp(1, "busy")
	busy.Login.Window = 1
	f.do(busy, join(1, "other", 1), join(1, "t", 0), connectOp(2, "idle"), join(2, "t", 1))

	f.send(2, "other", 1, 0)
	f.send(1, "t", 1, 0)
	expect(t, "offered", f.offered(2), []uint64{3})
}

func TestWithheldDeliveries(t *testing.T) {
	const sent = window.WithheldMax + 1
	owner := Reader{User: 1, Permissions: 1}

	for name, c := range map[string]struct {
		reader        Reader
		last          Outcome
		kept, dropped int
	}{
		"another user":           {Reader{User: 2, Permissions: 2}, Refused, sent, 0},
		"changed permissions":    {Reader{User: 1, Permissions: 2}, Done, window.WithheldMax, 1},
		"denied from the outset": {owner, Done, 0, 0},
	} {
		f := newFixture()
		connect, subscribe := connectOp(1, "a"), subscribeOp(1, "t")
		connect.Login.Window, subscribe.Reader = 1, owner
		f.do(connect, subscribe)
		f.send(sent, "t", 1, 0)

		var last Outcome
		for id := range uint16(sent) {
			last = f.do(Op{Kind: Withhold, Conn: 1, PacketID: id + 1, Reader: c.reader, Message: Message{Subject: []byte("t")}})
		}
		f.do(connectOp(2, "a"))
		expect(t, name, []int{int(last), len(f.offered(2)), int(f.byClientID["a"].droppedEver)}, []int{int(c.last), c.kept, c.dropped})
	}
}

func TestAnotherUserWhoSubscribesAgainLeavesWhatWaits(t *testing.T) {
	const sent = 3
	owner, other := Reader{User: 1, Permissions: 1}, Reader{User: 2, Permissions: 2}

	for name, c := range map[string]struct{ before, kept int }{
		"messages wait": {sent, sent},
		"nothing waits": {0, 0},
	} {
		f := newFixture()
		connect, subscribe := connectOp(1, "a"), subscribeOp(1, "t")
		connect.Login.Window, subscribe.Reader = 1, owner
		f.do(connect, subscribe)
		f.send(c.before, "t", 1, 0)

		subscribe.Reader = other
		f.do(subscribe)
		f.send(sent-c.before, "t", 1, 0)
		for id := range uint16(sent) {
			f.do(Op{Kind: Withhold, Conn: 1, PacketID: id + 1, Reader: other, Message: Message{Subject: []byte("t")}})
		}

		f.do(connectOp(2, "a"))
		expect(t, name, len(f.offered(2)), c.kept)
	}
}

func TestListsComeInPages(t *testing.T) {
	f := newFixture()
	for _, name := range []string{"a", "b", "c", "d"} {
		f.away(name, Filter{Pattern: "t"})
	}
	f.Control(EndSession("a"))
	f.away("e", Filter{Pattern: "t"}) // in the first slot

	names := ""
	for page := f.List(0, 3); len(page) > 0; page = f.List(page[len(page)-1].Number, 3) {
		for _, s := range page {
			names += s.ClientID
		}
		names += "|"
	}
	expect(t, "pages", names, "bcd|e|")
}

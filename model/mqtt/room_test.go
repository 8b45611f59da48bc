package mqtt

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/model/cost"
	"weir/model/mqtt/internal/codec"
	"weir/model/rules"
	"weir/spec/ident"
)

// publisher is the connection of the fixtures in this file that publishes.
const publisher = 1000

// withStorage returns a fixture whose batches carry the bounds of a storage limit.
func withStorage(limit int64) *fixture {
	f := newFixture()
	f.bound = func(b *Batch) {
		stats := f.Stats()
		b.Full = f.stored >= limit
		b.Room.Storage = f.StorageBound(StorageLimit{Limit: limit, Free: limit - f.stored, Sessions: stats.Sessions, Connected: stats.Connected})
	}
	f.do(connectOp(publisher, "p"))
	return f
}

// withMemory returns a fixture with memory for 100 messages, and a pool for 20 more.
func withMemory() *fixture {
	const message = BytesPerMessage + bytesPerPlace
	f := newFixture()
	f.bound = func(b *Batch) {
		b.Memory, b.Room.Memory = MemoryBound{Bytes: 100 * message, Spared: 2}, Pool{End: 120 * message, Size: 20 * message}
	}
	f.do(connectOp(publisher, "p"))
	return f
}

func withLength() *fixture {
	f := fullAt100(rules.Latest)
	f.do(connectOp(publisher, "p"))
	return f
}

// stall connects a subscriber that acknowledges nothing. Its window holds one message at QoS 1, and two large ones at QoS 0.
func (f *fixture) stall(conn ident.Conn, filter Filter, qos uint8, expiry uint32) {
	connect := connectOp(conn, fmt.Sprint("stalled", conn))
	connect.Login.SessionExpiry, connect.Login.Window, connect.Login.WindowBytes = expiry, 1, 2000
	f.do(connect, Op{Kind: Subscribe, Conn: conn, Filter: filter, Options: Options{QoS: qos}})
}

// offer publishes messages of 1,000 bytes, each in a batch of its own, and returns how many are accepted.
func (f *fixture) offer(count int, to string) (accepted int) {
	for range count {
		if f.do(publishOp(publisher, to, 1, 1000)) == Done {
			accepted++
		}
	}
	return accepted
}

// take has a connection acknowledge so many deliveries.
func (f *fixture) take(conn ident.Conn, count int) {
	for range count {
		f.do(Op{Kind: Ack, Conn: conn, PacketID: PacketID(f.Gateway(1).Session(conn).Offered(0)[0].Number)})
	}
}

func (f *fixture) isConnected(conn ident.Conn) bool { return f.Gateway(1).Session(conn) != nil }

var bounded = map[string]func() *fixture{"length": withLength, "memory": withMemory, "storage": func() *fixture { return withStorage(200_000) }}

func TestOnlyAPromisedSubscriberStopsItsPublisher(t *testing.T) {
	for name, begin := range bounded { // order-free: independent cases
		for _, c := range []struct {
			group  string
			qos    uint8
			expiry uint32
			stops  bool
		}{
			{qos: 0, expiry: 0},
			{qos: 0, expiry: NeverExpires},
			{qos: 1, expiry: NeverExpires, stops: true},
			{qos: 2, expiry: 1, stops: true},
			{group: "g", qos: 0, expiry: 0, stops: true},
			{group: "g", qos: 1, expiry: 0, stops: true},
		} {
			f := begin()
			f.stall(1, Filter{Pattern: "t", Group: c.group}, c.qos, c.expiry)
			accepted := f.offer(300, "t")
			f.now += int64(2 * SlowConsumerPatience)
			accepted += f.offer(1, "t")

			what, kept := fmt.Sprintf("%s, %+v", name, c), len(f.sizes)
			expect(t, what+": refused", accepted < 301, c.stops)
			expect(t, what+": within the bound", kept >= 99 && kept <= 102, true)
			expect(t, what+": reported as dropped", int(f.dropped()), accepted-kept)
			expect(t, what+": connected", f.isConnected(1), true)
			f.Audit()
		}
	}
}

func TestASubscriberAtQoS0StopsItsPublisherBeforeVersion17(t *testing.T) {
	f := withLength()
	f.version = rules.V16
	f.stall(1, Filter{Pattern: "t"}, 0, 0)
	expect(t, "accepted", f.offer(300, "t"), 102)
	expect(t, "connected", f.isConnected(1), true)
}

func TestWithoutStorageOnlyAPromisedMessageIsRefused(t *testing.T) {
	f := withStorage(0)
	f.stall(1, Filter{Pattern: "*"}, 0, 0)
	f.stall(2, Filter{Pattern: "promised"}, 1, 0)
	expect(t, "accepted", []int{f.offer(1, "promised"), f.offer(1, "other")}, []int{0, 1})
	expect(t, "dropped and stored", []int{int(f.dropped()), len(f.sizes)}, []int{1, 0})
}

func TestTheLongestCleanSessionIsClosedInsteadOfARefusal(t *testing.T) {
	for _, name := range []string{"length", "memory"} {
		f := bounded[name]()
		f.stall(1, Filter{Pattern: "t"}, 1, 0)
		f.stall(2, Filter{Pattern: "t"}, 1, 0)
		f.stall(3, Filter{Pattern: "short"}, 1, 0)
		expect(t, name+": accepted", f.offer(3, "short")+f.offer(300, "t"), 303)
		expect(t, name+": connected", []bool{f.isConnected(1), f.isConnected(2), f.isConnected(3)}, []bool{false, false, true})
		f.Audit()
	}
}

func TestASlowConsumerOfItsOwnMessagesIsTold(t *testing.T) {
	f := withLength()
	f.stall(1, Filter{Pattern: "t"}, 1, 0)
	f.offer(101, "t")
	expect(t, "outcome", f.do(publishOp(1, "t", 2, 1)), Fenced)
	expect(t, "notice", f.Gateway(1).Notices[0], Notice{Outcome: TakenOver, Op: f.applied - 1, Conn: 1, Token: AsSlowConsumer})
}

func TestAnyOtherCleanSessionIsClosedAfterAMinuteOfRefusals(t *testing.T) {
	for name, begin := range map[string]func() *fixture{ // order-free: independent cases
		"storage": bounded["storage"],
		"beside a longer queue": func() *fixture {
			f := withMemory()
			f.away("abandoned", Filter{Pattern: "u"})
			f.offer(300, "u")
			return f
		},
		"beside a longer queue of another account": func() *fixture {
			f := withMemory()
			bound := f.bound
			f.bound = func(b *Batch) { bound(b); b.Room.LongestElsewhere = 1000 }
			return f
		},
	} {
		f := begin()
		f.stall(1, Filter{Pattern: "t"}, 1, 0)

		// It pauses twice, and catches up each time.
		for range 2 {
			accepted := f.offer(300, "t")
			f.now += int64(SlowConsumerPatience - time.Second)
			expect(t, name+": accepted during a pause", f.offer(1, "t"), 0)
			f.take(1, accepted)
			expect(t, name+": dropped", f.dropped(), 0)
		}

		// Now it reads, but too slowly.
		f.offer(300, "t")
		for range 2 {
			expect(t, name+": connected", f.isConnected(1), true)
			f.reload(t)
			f.now += int64(SlowConsumerPatience / 2)
			f.take(1, 1)
			f.offer(3, "t")
		}
		expect(t, name+": connected after a minute", f.isConnected(1), false)
	}
}

// Closing the collector would free next to nothing, although its queue is the longest.
func TestACollectorOutlastsABurstBesideManyShortQueues(t *testing.T) {
	for name, c := range map[string]struct{ sessions, messages int }{ // order-free: independent cases
		"memory": {sessions: 60, messages: 2},
		"length": {sessions: 638, messages: 10},
	} {
		f := bounded[name]()
		for i := range c.sessions {
			f.away(fmt.Sprint(i), Filter{Pattern: fmt.Sprint(i)})
			f.offer(c.messages, fmt.Sprint(i))
		}
		f.stall(1, Filter{Pattern: "t"}, 1, 0)

		expect(t, name+": refused", f.offer(30, "t") < 30, true)
		expect(t, name+": connected", f.isConnected(1), true)
		expect(t, name+": dropped", f.dropped(), 0)
	}
}

func TestARefusalOfLongAgoDoesNotCloseACollector(t *testing.T) {
	for _, hadRoom := range []bool{true, false} {
		f := bounded["storage"]()
		f.stall(1, Filter{Pattern: "t"}, 1, 0)
		f.offer(300, "t")

		// With a few messages gone, it keeps pace with its publisher. Otherwise it only misses messages at QoS 0.
		f.now += int64(time.Hour)
		if hadRoom {
			f.take(1, 10)
		}
		f.do(publishOp(publisher, "t", uint8(codec.Bit(hadRoom)), 1000))

		f.offer(300, "t")
		expect(t, fmt.Sprint("connected, having had room: ", hadRoom), f.isConnected(1), hadRoom)
	}
}

func TestTheUpgradeWeighsABoundedNumberOfMessages(t *testing.T) {
	const sessions, messages = 512, 1024
	f := fixtureAt(rules.V16)
	for i := range sessions {
		f.away(fmt.Sprint(i), Filter{Pattern: "t"})
	}
	f.do(connectOp(publisher, "p"))
	f.offer(messages, "t")

	f.version = rules.Latest
	expect(t, "little work", f.ChargeQueues() < cost.Of(sessions*messages/2, cost.Visit), true)
	expect(t, "charged", f.Session("0").charged(), messages*1000)
}

func TestAnyNumberOfQueuesLeavesStorageFree(t *testing.T) {
	const limit = 1_600_000
	f := withStorage(limit)
	var kept []int
	for i := range 1000 {
		f.away(fmt.Sprint(i), Filter{Pattern: fmt.Sprint(i)})
		accepted := 0
		for f.offer(1, fmt.Sprint(i)) == 1 {
			accepted++
		}
		kept = append(kept, accepted)
	}
	expect(t, "the first queues", kept[:2], []int{800, 200})
	expect(t, "an eighth is free", f.stored <= limit/8*7, true)

	f.stall(2, Filter{Pattern: "live"}, 1, 0)
	expect(t, "accepted for a connected subscriber", f.offer(10, "live"), 10)
	f.away("lamp", Filter{Pattern: "lamp"})
	expect(t, "a small message for an offline one", f.do(publishOp(publisher, "lamp", 1, 10)), Done)
	expect(t, "dropped", f.dropped(), 0)
}

func TestTheWindowsOfASharedSubscriptionLeaveStorageFree(t *testing.T) {
	f := withStorage(200_000)
	join := func(conn ident.Conn) {
		f.do(connectOp(conn, fmt.Sprint(conn)), Op{Kind: Subscribe, Conn: conn, Filter: Filter{Pattern: "t", Group: "g"}, Options: Options{QoS: 1}})
	}
	join(1)
	expect(t, "accepted", f.offer(300, "t"), 100)
	join(2)
	expect(t, "accepted with another member", f.offer(2, "t"), 2)
}

func TestRetainedMessagesAreNoBacklog(t *testing.T) {
	for _, name := range []string{"memory", "storage"} {
		for _, besideAbandoned := range []bool{false, true} {
			f := bounded[name]()
			for i := range 150 {
				op := publishOp(publisher, fmt.Sprint("state.", i), 1, 1000)
				op.Message.Retain = true
				f.do(op)
			}
			if besideAbandoned {
				f.away("abandoned", Filter{Pattern: "u"})
				f.offer(300, "u")
			}

			f.stall(1, Filter{Pattern: "state.>"}, 1, 0)
			f.reload(t)
			expect(t, name+": accepted", f.offer(5, "state.live"), 5)
			f.take(1, 155)
			f.Audit()
		}
	}
}

// A replica that loads a checkpoint cannot tell the size of a message that is gone.
func TestReplicasAgreeOnAQueueWhoseMessagesAreGone(t *testing.T) {
	running, restarted := withStorage(200_000), withStorage(200_000)
	var accepted []int
	for _, f := range []*fixture{running, restarted} {
		f.away("abandoned", Filter{Pattern: "u"})
		f.away("purged", Filter{Pattern: "t"})
		f.offer(40, "t")
		for seq := range uint64(40) {
			f.Remove(seq + 1)
		}
		if f == restarted {
			f.reload(t)
		}
		f.offer(300, "u")
		accepted = append(accepted, f.offer(300, "t"))
	}
	expect(t, "accepted", accepted[1], accepted[0])
	expect(t, "digest", restarted.Digest(), running.Digest())
}

func TestAQueueOfVersion16IsChargedAtTheUpgrade(t *testing.T) {
	f := withStorage(4_000_000)
	f.version = rules.V16
	f.away("abandoned", Filter{Pattern: "t"})
	f.away("other", Filter{Pattern: "u"})
	expect(t, "accepted before", f.offer(3000, "t"), 3000)
	f.reload(t)

	f.version = rules.Latest
	f.ChargeQueues()
	expect(t, "accepted afterwards", []int{f.offer(1, "t"), f.offer(1, "u")}, []int{0, 1})
	expect(t, "kept", len(f.queueOf("abandoned")), 3000)
}

func TestWillsLeaveStorageFree(t *testing.T) {
	f := withStorage(200_000)
	f.away("abandoned", Filter{Pattern: "t"})
	f.away("short", Filter{Pattern: "u"})
	f.offer(300, "t")

	for _, to := range append(slices.Repeat([]string{"t"}, 200), "u") {
		dying := connectOp(2, "dying")
		dying.Login.Will = &Message{Subject: []byte(to), QoS: 1, Payload: make([]byte, 1000)}
		f.do(dying, Op{Kind: Disconnect, Conn: 2})
	}
	expect(t, "lengths", []int{len(f.queueOf("abandoned")), len(f.queueOf("short"))}, []int{174, 1})
	expect(t, "dropped", f.dropped(), 300-174)
}

func TestEveryQueueThatStopsItsPublisherIsListedAsFull(t *testing.T) {
	for name, begin := range bounded { // order-free: independent cases
		f := begin()
		full := func() (names []string) {
			for _, s := range f.LargestFull(10, f.now) {
				names = append(names, s.ClientID+s.Shared.Group)
			}
			slices.Sort(names)
			return names
		}
		f.away("gone", Filter{Pattern: "gone"})
		f.away("member", Filter{Pattern: "jobs", Group: "group"})
		f.away("short", Filter{Pattern: "short"})
		f.stall(1, Filter{Pattern: "slow"}, 1, NeverExpires)
		f.offer(1, "short")
		expect(t, name+": before any refusal", len(full()), 0)

		f.offer(300, "gone")
		taken := f.offer(300, "slow")
		f.offer(300, "jobs")
		expect(t, name+": full", full(), []string{"gone", "group", "stalled1"})
		expect(t, name+": series", f.RefusalSeries(), 3)
		expect(t, name+": after the first series", f.RefusingSince(1, 1)[0].ClientID, "stalled1")

		f.take(1, taken)
		expect(t, name+": after catching up", full(), []string{"gone", "group"})
		f.now += int64(time.Hour)
		expect(t, name+": without further publishes", full(), []string{"gone", "group"})

		f.bound, f.queues.LengthMax = func(*Batch) {}, QueuedMax
		expect(t, name+": accepted under a higher limit", f.offer(1, "gone"), 1)
		expect(t, name+": under a higher limit", full(), []string{"group"})
	}
}

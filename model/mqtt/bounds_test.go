package mqtt

import (
	"fmt"
	"testing"
	"time"

	"weir/model/rules"
)

// fullAt100 returns a fixture in which a queue is full at 100 messages.
func fullAt100(version rules.Version) *fixture {
	f := fixtureAt(version)
	f.queues.LengthMax = 100*QueuedMax/FullQueue + 1
	return f
}

func (f *fixture) dropped() (sum uint64) {
	for _, s := range f.MostDropped(10) {
		sum += s.Dropped
	}
	return sum
}

func TestAFullQueueRefusesPublishesFromVersion16(t *testing.T) {
	for _, filter := range []Filter{{Pattern: "t"}, {Pattern: "t", Group: "g"}} {
		for version, want := range map[rules.Version]Outcome{15: Done, 16: Refused} { // order-free: independent cases
			f := fullAt100(version)
			f.away("full", filter)
			f.away("other", Filter{Pattern: "u"})
			f.send(100, "t", 1, 0)
			f.do(connectOp(2, "p"))

			for qos := uint8(1); qos <= 2; qos++ {
				expect(t, fmt.Sprint("publish at version ", version), f.do(publishOp(2, "t", qos, 1)), want)
			}
			expect(t, "publish that is not queued", f.do(publishOp(2, "t", 0, 1)), Done)
			expect(t, "publish for another session", f.do(publishOp(2, "u", 1, 1)), Done)
			expect(t, "dropped", f.dropped(), 0)
		}
	}
}

func TestAFullQueueTakesWhatCannotBeRefused(t *testing.T) {
	f := fullAt100(rules.Latest)
	f.away("full", Filter{Pattern: "t"})
	f.send(101, "t", 1, 0)

	message := Message{Subject: []byte("t"), QoS: 1}
	dying := connectOp(2, "dying")
	dying.Login.Will = &message
	f.do(dying, Op{Kind: Disconnect, Conn: 2}, Op{Kind: Import, Message: message})
	expect(t, "queued", len(f.queueOf("full")), 102)
	expect(t, "the oldest", f.queueOf("full")[0].Seq, 1)
}

func TestLongQueuesRefusePublishesAtTheBoundOfTheAccount(t *testing.T) {
	const sessions = 100
	f := fullAt100(rules.Latest)
	for i := range sessions {
		f.away(fmt.Sprint(i), Filter{Pattern: "t"})
	}
	f.away("short", Filter{Pattern: "u"})
	f.send(100, "t", 1, 0)
	f.send(5, "u", 1, 0)
	expect(t, "queued", f.Stats().Queued, 100*PackedQueuedMax/QueuedMax+5)
	expect(t, "dropped", f.dropped(), 0)
}

func TestABoundOnMemoryRefusesOnlyForLongQueuesWithoutMaxQueued(t *testing.T) {
	f := newFixture()
	f.away("long", Filter{Pattern: "long"})
	f.away("short", Filter{Pattern: "short"})
	chosen := connectOp(1, "chosen")
	chosen.Login.QueueMax = 15
	f.do(chosen, subscribeOp(1, "chosen"), leaveOp(1), connectOp(2, "p"))

	for _, to := range []string{"long", "short", "chosen"} {
		for range 20 {
			f.applied++
			b := Batch{Server: 1, Epoch: 1, First: f.applied, Memory: MemoryBound{Bytes: 10 * BytesPerMessage, Spared: 3}}
			f.Apply(b.Append(nil), new(publishOp(2, to, 1, 1)).Append(nil))
		}
	}
	expect(t, "lengths", []int{len(f.queueOf("long")), len(f.queueOf("short")), len(f.queueOf("chosen"))}, []int{10, 3, 15})
}

func TestTheLongestQueuePaysForMemory(t *testing.T) {
	f := newFixture()
	f.away("long", Filter{Pattern: "long"})
	f.away("large", Filter{Pattern: "large"})
	f.send(20, "long", 1, 0)
	f.send(8, "large", 10_000, 0)

	control := f.PlanShortening(5*BytesPerMessage, 3).Control
	f.Control(control)
	f.Control(control)
	expect(t, "lengths", []int{len(f.queueOf("long")), len(f.queueOf("large"))}, []int{15, 8})
	expect(t, "plan while all queues are spared", f.PlanShortening(BytesPerMessage, 15).Control, nil)
}

func TestStoredSessionsLoseTheFormerDefault(t *testing.T) {
	for stored, want := range map[uint32]uint32{formerDefault: NoMaxQueued, 500: 500} { // order-free: independent cases
		f := fixtureAt(15)
		f.away("a", Filter{Pattern: "t"})
		f.Control(Limits{Queued: stored, Expiry: NeverExpires}.Control())
		f.reload(t)

		capture, _ := f.Capture()
		restored, _ := f.restored(t, capture.Archive())
		f.version = rules.Latest
		f.LiftDefaultBound()
		f.reload(t)
		for _, table := range []*fixture{f, restored} {
			expect(t, "bounds", []uint32{table.byClientID["a"].queueMax, table.Limits().Queued}, []uint32{want, want})
		}
	}
}

func TestSweepsFreeTheExpiredMessagesBehindALastingOne(t *testing.T) {
	const sessions = queuesPerSweep + 1
	f := newFixture()
	for i := range sessions {
		f.away(fmt.Sprint(i), Filter{Pattern: fmt.Sprint(i)})
		f.send(1, fmt.Sprint(i), 1, 0)
		f.send(1, fmt.Sprint(i), 1, 1)
	}
	f.send(sweptFrom, fmt.Sprint(sessions-1), 1, 1)
	expect(t, "plan before the expiry", f.PlanSweep(0).Control, nil)

	f.pass(t, 2*time.Second)
	first := f.PlanSweep(0)
	f.Control(first.Control)
	expect(t, "queued after one sweep", f.Stats().Queued, sessions+1+sweptFrom)
	f.Control(f.PlanSweep(first.Next).Control)
	expect(t, "queued after two", f.Stats().Queued, sessions)
	expect(t, "dropped", f.dropped(), 0)
	f.Audit()
}

func TestExpiredMessagesInFlightCauseNoSweep(t *testing.T) {
	f := newFixture()
	f.away("sleeper", Filter{Pattern: "day"})
	f.send(1, "day", 1, 86400)
	vanished := connectOp(1, "vanished")
	vanished.Login.Window = sweptFrom
	f.do(vanished, subscribeOp(1, "t"))
	f.send(sweptFrom, "t", 1, 1)
	expect(t, "in flight", len(f.offered(1)), sweptFrom)
	f.do(leaveOp(1))

	f.pass(t, 2*time.Second)
	expect(t, "plan", f.PlanSweep(0).Control, nil)
}

func TestWillsStopAtTheEndOfTheRoomOfAQueue(t *testing.T) {
	for _, filter := range []Filter{{Pattern: "t"}, {Pattern: "t", Group: "g"}} {
		for _, c := range []struct {
			name    string
			version rules.Version
			memory  MemoryBound
			queued  int
		}{
			{"fixed bound", 16, MemoryBound{}, 105},
			{"memory", 16, MemoryBound{Bytes: 68 * (BytesPerMessage + bytesPerPlace), Spared: 3}, 102},
			{"spared queue", 16, MemoryBound{Bytes: 1, Spared: 104}, 104},
			{"previous version", 15, MemoryBound{}, 120},
		} {
			f := fullAt100(c.version)
			f.away("full", filter)
			f.send(100, "t", 1, 0)

			dying := connectOp(2, "dying")
			dying.Login.Will = &Message{Subject: []byte("t"), QoS: 1}
			for range 20 {
				f.do(dying)
				f.applied++
				b := Batch{Server: 1, Epoch: 1, First: f.applied, Memory: c.memory}
				f.Apply(b.Append(nil), (&Op{Kind: Disconnect, Conn: 2}).Append(nil))
			}
			expect(t, c.name+": queued", f.Stats().Queued, c.queued)
			expect(t, c.name+": dropped", f.dropped(), uint64(120-c.queued))
			expect(t, c.name+": bound after the batch", f.admission.memory, MemoryBound{})
			f.Audit()
		}
	}
}

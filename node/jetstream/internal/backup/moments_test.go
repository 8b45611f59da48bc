package backup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/node/internal/budget"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// leader is a server that leads the groups 1 and 2 of the account A. Each entry stores one message in a block of its own.
type leader struct {
	*Moments
	step      step.Context
	logs      map[ident.Group]*fakeLog
	heldUntil int64
	diskRoom  int64
	// pinning are the completions of the operations that are under way, and pins those that have not been undone.
	pinning []func(*event.Completion)
	pins    []event.PinID
}

type fakeLog struct {
	Position
	deposed     bool
	index       *msgstore.Index
	beforeApply func() bool
	// sharedBytes is the part of copiedBytes that the stream still has.
	copiedBytes, sharedBytes int
}

const messageBytes = 1 << 20

func newLeader(inMemory bool) *leader {
	l := &leader{logs: map[ident.Group]*fakeLog{}, diskRoom: -1}
	l.Moments = NewMoments(l, &l.step)
	for group := ident.Group(1); group <= 2; group++ {
		options := msgstore.IndexOptions{Group: group, Volatile: inMemory, BlockBytes: messageBytes}
		l.logs[group] = &fakeLog{Position: Position{Term: 1}, index: msgstore.NewIndex(options)}
	}
	return l
}

func (l *leader) HoldProposals(_ string, until int64) { l.heldUntil = until }
func (l *leader) Position(g ident.Group) (Position, bool) {
	return l.logs[g].Position, !l.logs[g].deposed
}
func (l *leader) BeforeApply(g ident.Group, f func() bool) { l.logs[g].beforeApply = f }
func (l *leader) DiskRoom() int64                          { return l.diskRoom }

func (l *leader) Locate(order *Backup) {
	index := l.logs[order.Group].index
	order.View, order.Current = index.View(), func() bool { return true }
	order.RemovedBytes = func() int { return order.View.RemovedBytes(index) }
}

func (l *leader) Submit(op *event.Op, done func(*event.Completion)) {
	if op.Kind == event.Hold {
		l.pinning = append(l.pinning, done)
		return
	}
	l.pins = slices.DeleteFunc(l.pins, func(pin event.PinID) bool { return pin == op.Snapshot.Pin })
}

func (l *leader) completePins() {
	for i, done := range l.pinning {
		l.pins = append(l.pins, event.PinID(i+1))
		done(&event.Completion{Pinned: event.Pinned{Pin: event.PinID(i + 1)}})
	}
	l.pinning = nil
}

func (l *leader) hold(id string) []ident.Group {
	return l.Hold("A", id, []ident.Group{1, 2}, func(group ident.Group) *Backup {
		order := &Backup{Group: group, CapturedBytes: l.logs[group].copiedBytes}
		order.SharedBytes = []func() int{func() int { return l.logs[group].sharedBytes }}
		order.State.LastSeq = l.logs[group].Applied
		return order
	})
}

func (l *leader) begin(id string) {
	l.hold(id)
	l.Release("A", id)
}

// apply applies entries. Each removes the oldest message too, if the stream has more than limit.
func (l *leader) apply(group ident.Group, entries int, limit uint64) {
	log := l.logs[group]
	for range entries {
		if log.beforeApply != nil && !log.beforeApply() {
			log.beforeApply = nil
		}
		log.Applied++
		log.Last = max(log.Last, log.Applied)
		log.index.Append(msgstore.Msg{Seq: log.Applied, Subject: []byte("s"), Payload: make([]byte, messageBytes)})
		if log.Applied > limit {
			log.index.Forget(log.Applied - limit)
		}
	}
}

func (l *leader) pass(d time.Duration) {
	l.step.Mono += int64(d)
	l.Tick()
}

const gone = -1

// take returns the last entry that a moment has of a group, or gone.
func (l *leader) take(id string, group ident.Group) int {
	last := gone
	l.Take("A", id, group, func(order *Backup) { last = int(order.State.LastSeq) })
	return last
}

func TestMomentHasTheEntriesUpToItsMarks(t *testing.T) {
	l := newLeader(false)
	l.apply(1, 3, 100)
	l.apply(2, 4, 100)
	l.logs[1].Last = 5 // two entries are proposed and not yet applied
	l.begin("first")
	l.apply(1, 4, 100)
	l.begin("second")
	l.apply(1, 4, 100)
	if l.completePins(); len(l.pins) != 2 || l.logs[1].beforeApply != nil {
		t.Errorf("%d pins, want one for each moment of the busy stream, which then needs no more calls", len(l.pins))
	}

	got := []int{l.take("first", 1), l.take("second", 1), l.take("first", 2), l.take("first", 1), l.take("other", 2)}
	if want := []int{5, 7, 4, gone, gone}; !slices.Equal(got, want) || len(l.pins) > 0 {
		t.Errorf("got %v, want %v; pins left: %v", got, want, l.pins)
	}
}

func TestMarksThatDoNotCount(t *testing.T) {
	for name, story := range map[string]func(*leader){
		"never released":    func(l *leader) { l.hold("m"); l.Keep("A", "m") },
		"released too late": func(l *leader) { l.hold("m"); l.step.Mono += int64(HoldTime); l.Release("A", "m") },
		"not led":           func(l *leader) { l.logs[1].deposed = true; l.begin("m"); l.logs[1].deposed = false },
		"deposed":           func(l *leader) { l.begin("m"); l.logs[1].deposed = true },
		"elected again":     func(l *leader) { l.begin("m"); l.logs[1].Term++ },
		"ended":             func(l *leader) { l.begin("m"); l.End("A", "m") },
		"client is dead":    func(l *leader) { l.begin("m"); l.pass(leaseTime) },
		"too many": func(l *leader) {
			l.begin("m")
			for i := range momentsMax {
				l.begin(fmt.Sprint("newer", i))
			}
		},
	} {
		l := newLeader(false)
		l.apply(1, 1, 100)
		story(l)
		l.apply(1, 1, 100)
		got := l.take("m", 1)
		l.pass(leaseTime)
		if l.completePins(); got != gone || len(l.pins) > 0 || l.heldUntil != 0 {
			t.Errorf("%s: got entry %d; pins left: %v; held until %d", name, got, l.pins, l.heldUntil)
		}
	}
}

func TestKeptMomentOutlastsItsLease(t *testing.T) {
	l := newLeader(false)
	l.begin("m")
	for range 3 {
		l.pass(leaseTime - time.Second)
		l.Keep("A", "m")
	}
	if l.take("m", 1) == gone {
		t.Error("the moment has ended")
	}
}

func TestWritesWaitLessThanATwentiethOfTheTime(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 300 * time.Millisecond, time.Hour} {
		l := newLeader(false)
		const length = 105 * time.Second
		var held time.Duration
		var releaseAt int64
		for l.step.Mono < int64(length) {
			if l.step.Mono == releaseAt {
				l.Release("A", "m")
				l.End("A", "m")
			}
			if l.MayHold("A") {
				l.hold("m")
				releaseAt = l.step.Mono + int64(roundTrip)
			}
			if l.heldUntil > l.step.Mono {
				held += time.Millisecond
			}
			l.pass(time.Millisecond)
		}
		if held > length/20 || held < length/25 {
			t.Errorf("with round trips of %v, writes wait for %v of %v", roundTrip, held, length)
		}
	}
}

func TestLargestCaptureGivesWay(t *testing.T) {
	const room = 10*messageBytes + messageBytes/2
	for _, test := range []struct {
		name             string
		inMemory         bool
		diskRoom, memory int64
		// removed is how many of its 20 messages the first stream replaces, and the second replaces 3. The bytes are of the first stream.
		removed, copiedBytes, sharedBytes int
		wantKept                          bool
	}{
		{name: "disk has room", diskRoom: diskRoomShare * room, removed: 7, wantKept: true},
		{name: "disk is short", diskRoom: diskRoomShare * room, removed: 8},
		{name: "unknown disk", diskRoom: -1, memory: room, removed: 20, wantKept: true},
		{name: "memory has room", inMemory: true, memory: room, removed: 7, wantKept: true},
		{name: "memory is short", inMemory: true, memory: room, removed: 8},
		{name: "no memory limit", inMemory: true, removed: 20, wantKept: true},
		{name: "many MQTT sessions", diskRoom: -1, memory: room, removed: 1, copiedBytes: room + 1},
		{name: "long MQTT queues", diskRoom: -1, memory: room, removed: 1, copiedBytes: 3 * room, sharedBytes: 2 * room, wantKept: true},
	} {
		l := newLeader(test.inMemory)
		l.diskRoom, l.step.Budget = test.diskRoom, budget.Budget(test.memory*int64(budget.Moments))
		l.logs[1].copiedBytes, l.logs[1].sharedBytes = test.copiedBytes, test.sharedBytes
		l.apply(1, 20, 20)
		l.apply(2, 20, 20)
		l.begin("m")
		l.apply(1, test.removed, 20)
		l.apply(2, 3, 20)
		l.completePins()
		l.pass(reviewInterval)

		if kept := l.take("m", 1) != gone; kept != test.wantKept || l.take("m", 2) != 20 || len(l.pins) > 0 {
			t.Errorf("%s: the larger capture is kept: %v, want %v; the smaller one must stay; pins left: %v", test.name, kept, test.wantKept, l.pins)
		}
	}
}

func TestCaptureThatKeepsNothingStaysOnAFullDisk(t *testing.T) {
	l := newLeader(false)
	l.diskRoom = 0
	l.apply(1, 5, 100)
	l.begin("m")
	l.apply(1, 5, 100)
	if l.pass(reviewInterval); l.take("m", 1) != 5 {
		t.Error("the capture has given way")
	}
}

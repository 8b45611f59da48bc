package groupcommit

import (
	"slices"
	"testing"

	"weir/spec/ident"
)

// leader is a pacer with the backlog that it decides about.
type leader struct {
	Delay
	Backlog
}

// soleVoter returns a single voter whose syncs take 1 ms. It acknowledged publishers 1 to n at time 0, and expects one back every 25 us.
func soleVoter(n int) *leader {
	r := &leader{Delay: NewDelay(&Disk{syncNanos: 1e6})}
	r.gapNanos = 25e3
	var acknowledged Publishers
	for id := range n {
		acknowledged.Add(ident.Conn(id + 1))
	}
	r.Acknowledged(acknowledged, nil)
	return r
}

// comeBack adds a message from each of the publishers first to last.
func comeBack(r *leader, first, last ident.Conn) {
	for id := first; id <= last; id++ {
		r.Messages = true
		r.Publishers++
		r.Published(id)
	}
}

func TestAppendWaitsForPublishersWhoAreAboutToComeBack(t *testing.T) {
	r := soleVoter(4)
	comeBack(r, 1, 1)
	if r.MaySync(r.Backlog, 50e3) || r.Deadline() != 50e3+1e6 {
		t.Fatalf("the first of four does not wait for as long as a sync takes, but until %d", r.Deadline())
	}
	comeBack(r, 2, 3)
	if r.MaySync(r.Backlog, 60e3) || r.Deadline() != 60e3+1_000_000/3 {
		t.Fatalf("three of four wait for the last one until %d, which costs more than it saves", r.Deadline())
	}
	comeBack(r, 4, 4)
	if !r.MaySync(r.Backlog, 70e3) {
		t.Error("the append waits though all are back")
	}
}

func TestAppendDoesNotWaitForPublishersWhoHaveGone(t *testing.T) {
	r := soleVoter(4)
	comeBack(r, 1, 1)
	r.MaySync(r.Backlog, 50e3)
	if !r.MaySync(r.Backlog, r.Deadline()) {
		t.Error("the append waits for ever")
	}
}

func TestLonePublisherWaitsForNobodyElse(t *testing.T) {
	r := soleVoter(1)
	comeBack(r, 1, 1)
	if !r.MaySync(r.Backlog, 1) {
		t.Error("the only publisher waits for itself")
	}
	r = soleVoter(0)
	comeBack(r, 9, 9)
	if !r.MaySync(r.Backlog, 1) {
		t.Error("a publisher waits though nobody was answered")
	}
}

// Fifteen publishers return in quick succession, and the sixteenth never does.
func TestSlowPublisherDoesNotSetThePace(t *testing.T) {
	r := soleVoter(0)
	var all Publishers
	for id := range ident.Conn(16) {
		all.Add(id + 1)
	}
	var now, wasted int64
	for now < 10e9 {
		r.Backlog, r.disk.syncedAt = Backlog{}, now
		r.Synced()
		r.Acknowledged(all, nil)
		for _, id := range all[:15] {
			now += 100e3
			comeBack(r, id, id)
			r.MaySync(r.Backlog, now)
		}
		for !r.MaySync(r.Backlog, now) {
			wasted += r.Deadline() - now
			now = r.Deadline()
		}
		now += r.disk.syncNanos
	}
	if wasted == 0 || wasted > now/wasteDivisor+2*wasteBurstNanos {
		t.Errorf("waited %d of %d ms in vain", wasted/1e6, now/1e6)
	}
}

func TestAppendWaitsOnlyForPublishersInQuickSuccession(t *testing.T) {
	r := soleVoter(8)
	r.gapNanos = 70e3
	comeBack(r, 9, 16)
	if r.MaySync(r.Backlog, 1) {
		t.Error("sixteen publishers that return 70 us apart do not share a sync of 1 ms")
	}
	r.gapNanos = 500e3
	if !r.MaySync(r.Backlog, 1) {
		t.Error("sixteen publishers that return 500 us apart wait for each other instead of a sync of 1 ms")
	}
	r = soleVoter(4)
	r.disk.syncNanos = 20e3 // nothing is synced in lazy mode
	comeBack(r, 1, 1)
	if !r.MaySync(r.Backlog, 1) {
		t.Error("an append waits that takes less time than that")
	}
}

// closedLoop runs n synchronous publishers on one processor, which needs gap for each, and a disk that needs 1 ms for a sync. It
// returns the sizes of the last appends.
func closedLoop(n int, gap int64) (sizes []int) {
	r := soleVoter(0)
	var returning, open, syncing Publishers
	for id := range n {
		returning.Add(ident.Conn(id + 1))
	}
	returnsAt, syncedAt := gap, int64(0)
	for now := int64(0); now < 1e9; now += 10e3 {
		if len(syncing) > 0 && now >= syncedAt {
			r.Appending, r.disk.syncedAt = 0, now
			r.Synced()
			r.Acknowledged(syncing, open)
			if len(returning) == 0 {
				returnsAt = now + gap
			}
			returning, syncing = append(returning, syncing...), nil
		}
		if len(returning) > 0 && now >= returnsAt {
			comeBack(r, returning[0], returning[0])
			open, returning, returnsAt = append(open, returning[0]), returning[1:], now+gap
		}
		if len(open) > 0 && r.MaySync(r.Backlog, now) {
			sizes, syncing, open, syncedAt = append(sizes, len(open)), open, nil, now+r.disk.syncNanos
			r.Backlog = Backlog{Appending: 1}
			r.disk.NoteBegun(1)
		}
	}
	return sizes[len(sizes)-4:]
}

func TestPublishersSplitInHalvesIfTheProcessorIsTheLimit(t *testing.T) {
	for _, c := range []struct {
		publishers int
		gap        int64
		want       int
	}{
		{publishers: 32, gap: 20e3, want: 32},
		{publishers: 32, gap: 100e3, want: 16},
		{publishers: 64, gap: 100e3, want: 32},
		{publishers: 16, gap: 100e3, want: 16},
	} {
		if got := closedLoop(c.publishers, c.gap); slices.Min(got) != c.want || slices.Max(got) != c.want {
			t.Errorf("%d publishers, %d us apart: appends of %v, want %d each", c.publishers, c.gap/1e3, got, c.want)
		}
	}
}

func TestTimeToComeBackIsLearned(t *testing.T) {
	r := soleVoter(4)
	comeBack(r, 1, 2)
	r.MaySync(r.Backlog, 210e3)
	if r.gapNanos != 30e3 {
		t.Errorf("two who come back within 210 us make 25 us %d us", r.gapNanos/1e3)
	}
	r.disk.syncedAt = 90e6
	r.Synced()
	if want := int64(30e3 + (1e6-30e3)/16); r.gapNanos != want || len(r.awaited) != 0 {
		t.Errorf("two who stay away for 90 ms leave %d ns, not %d, and %d who are awaited", r.gapNanos, want, len(r.awaited))
	}
}

func TestMessageJoinsAnAppendThatWaitsForItsTurn(t *testing.T) {
	r := soleVoter(0)
	r.Appending = 7
	comeBack(r, 1, 1)
	r.disk.NoteBegun(6)
	if !r.MaySync(r.Backlog, 1) {
		t.Error("a message does not leave though the append before it has not begun")
	}
	r.disk.NoteBegun(7)
	if r.MaySync(r.Backlog, 1) {
		t.Error("a message leaves during a sync that it can not share")
	}
}

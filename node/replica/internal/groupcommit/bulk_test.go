package groupcommit

import "testing"

func TestBulkBacklogWaitsForTheRestOfItsWindow(t *testing.T) {
	const kB, ms, endedAt = 1000, int64(1e6), int64(20e6)
	type arrival struct {
		after int64 // since the end of the append
		bytes int   // the whole backlog
	}
	for _, c := range []struct {
		name           string
		proposed, held int
		arrivals       []arrival
		want           Decision // after the last arrival; all earlier ones are held
	}{
		{name: "half of the window", proposed: 600 * kB, held: 400 * kB, arrivals: []arrival{{0, 400 * kB}, {ms, 700 * kB}}, want: Hold},
		{name: "the whole window", proposed: 600 * kB, held: 400 * kB, arrivals: []arrival{{0, 400 * kB}, {ms, 1000 * kB}}, want: Propose},
		{name: "the publisher has stopped", proposed: 600 * kB, held: 400 * kB, arrivals: []arrival{{0, 400 * kB}, {10 * ms, 400 * kB}}, want: Propose},
		{name: "a message comes too late", proposed: 600 * kB, held: 400 * kB, arrivals: []arrival{{0, 400 * kB}, {10 * ms, 404 * kB}}, want: Propose},
		{name: "a message after a pause", proposed: 600 * kB, arrivals: []arrival{{60 * ms, 4 * kB}}, want: Propose},
		{name: "one large message at a time", proposed: 600 * kB, arrivals: []arrival{{ms, 600 * kB}}, want: Propose},
		{name: "a large window", proposed: 5000 * kB, arrivals: []arrival{{ms, 100 * kB}, {2 * ms, 2000 * kB}}, want: Propose},
	} {
		disk := Disk{syncNanos: endedAt}
		disk.SetBulkBytes(2000 * kB)
		p := NewDelay(&disk)
		p.Drafted(c.proposed)
		if c.held > 0 && p.DecideBulk(Backlog{Messages: true, Uncommitted: true}, c.held, endedAt/2) != Hold {
			t.Errorf("%s: the backlog does not wait for the append", c.name)
		}
		disk.NoteSync(1, 0, endedAt, 1)

		for i, a := range c.arrivals {
			want := Hold
			if i == len(c.arrivals)-1 {
				want = c.want
			}
			now := endedAt + a.after
			if got := p.DecideBulk(Backlog{Messages: true}, a.bytes, now); got != want || got == Hold && p.Deadline() <= now {
				t.Errorf("%s: arrival %d gives %v until %d, want %v", c.name, i, got, p.Deadline(), want)
			}
		}
	}
}

func TestALonePublisherDoesNotWaitAfterALargerMessage(t *testing.T) {
	const took = int64(20e6)
	for _, c := range []struct {
		name           string
		messages, held int
		want           Decision
	}{
		{name: "a lone publisher", messages: 1, want: Propose},
		{name: "a window of two messages", messages: 2, want: Hold},
		{name: "a second publisher", messages: 1, held: 1 << 10, want: Hold},
	} {
		disk := Disk{syncNanos: took}
		disk.SetBulkBytes(2 << 20)
		p := NewDelay(&disk)
		p.Proposed(c.messages, 0)
		p.Drafted(1 << 20)
		if c.held > 0 {
			p.DecideBulk(Backlog{Messages: true, Uncommitted: true}, c.held, took/2)
		}
		if got := p.DecideBulk(Backlog{Messages: true}, 1<<19, took); got != c.want {
			t.Errorf("%s: the decision is %v, want %v", c.name, got, c.want)
		}
	}
}

func TestTricklingMessagesWaitOnlyForAFewAppends(t *testing.T) {
	const took = int64(20e6)
	disk := Disk{syncNanos: took}
	disk.SetBulkBytes(1 << 20)
	p := NewDelay(&disk)
	p.Drafted(1 << 19)
	disk.NoteSync(1, 0, took, 1)

	now := took
	for bytes := 1; p.DecideBulk(Backlog{Messages: true}, bytes, now) == Hold; bytes++ {
		now += 1e6
	}
	if now != bulkAppends*took {
		t.Errorf("the wait has lasted %d ns", now-took)
	}
}

func TestBulkFollowsOnlyADraftOnADiskThatLacksBandwidth(t *testing.T) {
	var disk Disk
	p := NewDelay(&disk)
	expect := func(want bool, when string) {
		t.Helper()
		if got := p.InBulk(Backlog{Messages: true}); got != want {
			t.Errorf("%s: InBulk is %v", when, got)
		}
	}

	p.Drafted(1 << 20)
	expect(false, "with ample bandwidth")
	disk.SetBulkBytes(2 << 20)
	expect(true, "after a draft")
	if p.InBulk(Backlog{Messages: true, Volatile: true}) {
		t.Error("messages wait in bulk although their acknowledgements need no sync")
	}
	p.Proposed(1, 1)
	expect(false, "after a proposal without a draft")
}

package journal

import (
	"testing"
	"time"

	"weir/disk/wal"
	"weir/node/event"
)

func TestSmallerAppendsGetDraftsWhileBandwidthIsTheLimit(t *testing.T) {
	const ms, megabyte, usual = time.Millisecond, 1_000_000, PrewriteBytesDefault
	for _, c := range []struct {
		name                    string
		sync, took, stall, rest time.Duration
		bytes                   int
		later                   time.Duration
		want                    int
	}{
		{name: "saturated volume", sync: ms, took: 17 * ms, bytes: megabyte, want: usual / smallDraftShare},
		{name: "slower syncs", sync: 5 * ms, took: 20 * ms, bytes: megabyte, want: 533_333},
		{name: "estimate that has ended", sync: ms, took: 17 * ms, bytes: megabyte, later: estimateLife, want: usual},
		{name: "low rate", sync: ms, took: 17 * ms, rest: 100 * ms, bytes: megabyte, want: usual},
		{name: "small appends", sync: ms, took: 17 * ms, bytes: usual / smallDraftShare, want: usual},
		{name: "fast disk", sync: ms / 10, took: ms, bytes: megabyte, want: usual},
		{name: "fast disk that stalls once", sync: ms / 10, took: ms, stall: time.Second, bytes: megabyte, want: usual},
		{name: "slow syncs with ample bandwidth", sync: 10 * ms, took: 10 * ms, bytes: megabyte, want: usual},
	} {
		s := &stage{}
		j := New(&s.step, s, 1e9)
		s.journal = j
		write := func(bytes int, took time.Duration) {
			var out event.Outputs
			s.step.Mono += int64(c.rest)
			j.Append(wal.Write{Group: 3, Entries: []wal.Entry{{Data: make([]byte, bytes)}}})
			j.Flush(&out, false)
			s.step.Mono += int64(took)
			j.Persisted(&event.Completion{Kind: event.Persist, Ticket: out.Storage[0].Ticket})
		}

		write(1, c.sync)
		write(c.bytes, c.took+c.stall)
		for range sampledAppends - 1 {
			write(c.bytes, c.took)
		}
		s.step.Mono += int64(c.later)
		if got := j.draftBytes(); got != c.want {
			t.Errorf("%s: drafts begin at %d bytes, want %d", c.name, got, c.want)
		}
	}
}

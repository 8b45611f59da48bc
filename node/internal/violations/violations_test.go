package violations

import (
	"strconv"
	"strings"
	"testing"
)

func TestLinesAreBoundedAndAllViolationsAreCounted(t *testing.T) {
	const attempts = 1000
	var r Recorder
	for i, c := range []struct {
		now     int64
		senders uint64
		lines   int
		last    string
	}{
		{now: 0, senders: 1, lines: connLinesMax, last: "of this connection"},
		{now: 1, senders: attempts, lines: serverLinesMax - connLinesMax, last: "on this server"},
		{now: int64(interval) - 1, senders: attempts, lines: 0},
		{now: int64(interval), senders: 2, lines: 2 * connLinesMax, last: "of this connection"},
	} {
		lines, last := 0, ""
		for n := range uint64(attempts) {
			if line := r.Note(c.now, n%c.senders, func() string { return "refused" }); line != "" {
				lines++
				last = line
			}
		}
		if lines != c.lines || !strings.Contains(last, c.last) || r.Total != uint64(i+1)*attempts || len(r.linesOf) > serverLinesMax {
			t.Errorf("%+v: %d lines, ending with %q; %d counted, %d connections remembered", c, lines, last, r.Total, len(r.linesOf))
		}
	}
}

func TestAUserIsWarnedOfOnceInAnInterval(t *testing.T) {
	var w Warnings
	for _, now := range []int64{0, int64(warningInterval)} {
		for i := range warnedUsersMax + 1 {
			first := w.Due(now, "A", strconv.Itoa(i))
			again := w.Due(now+1, "A", strconv.Itoa(i))
			if first != (i < warnedUsersMax) || again {
				t.Fatalf("user %d at %d: due %v, and then %v", i, now, first, again)
			}
		}
	}
}

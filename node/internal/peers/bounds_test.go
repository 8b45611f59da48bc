package peers

import (
	"fmt"
	"strings"
	"testing"

	"weir/transport/peerwire"
)

func TestReservesAroundTheirBound(t *testing.T) {
	w := newNetwork()
	p := w.table.Begin(2, &peerwire.Hello{}, w.mono)
	pass := func(account int) bool {
		return w.table.Pass(p, &peerwire.Frame{Kind: peerwire.Msg, Account: fmt.Append(nil, account), Subject: []byte("s")})
	}
	for _, first := range []int{0, 2 * ReservesMax} { // the second congestion has its reserves for other accounts
		p.flow.sent += WindowBytesMax + 1
		for i := range ReservesMax + 1 {
			if got := pass(first + i); got != (i < ReservesMax) {
				t.Errorf("the message of account %d passes: %t", first+i, got)
			}
		}
		if !pass(first) {
			t.Error("an account loses its reserve when all are taken")
		}
		// Without a reserve, messages pass as soon as the server is no longer blocked.
		for _, underWay := range []uint64{WindowBytesMax, 0} {
			if err := w.table.Taken(p, &peerwire.Frame{TakenBytes: p.flow.sent - underWay}); err != nil || !pass(first+ReservesMax) {
				t.Errorf("with %d bytes under way a message is dropped: %v", underWay, err)
			}
		}
		if log := strings.Join(w.log, "\n"); !strings.Contains(log, "dropping messages") || !strings.Contains(log, "; 1 messages were dropped") {
			t.Errorf("the operator is told %q", log)
		}
		w.log = nil
	}
}

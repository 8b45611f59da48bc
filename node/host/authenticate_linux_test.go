package host

import (
	"net"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"weir/node/monitor"
)

func TestAWaitingLoginIsAProblemOnlyIfItsClientGivesUp(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		h, _ := guarded(t, bcrypt.MinCost, patience)
		h.authSlots.overdue = 0
		for range h.authSlots.free {
			h.authSlots.begin("")
		}
		v := visit(t, h, "hashed", "p")
		h.waitFor(patience, h.authSlots.queued)

		if givesUp {
			if err := v.sock.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			h.mu.Lock()
			c := h.conns[h.nextID]
			h.mu.Unlock()
			h.waitFor(patience, c.HungUp)
		}
		h.authSlots.end()
		v.hears("PONG")

		problems := h.Snapshot(monitor.Want{Problems: true}).Problems
		if listed := len(problems) == 1 && problems[0].Kind == monitor.ProblemLoginUndecided; listed != givesUp {
			t.Errorf("the client gives up: %v; the problems are %v", givesUp, problems)
		}
	}
}

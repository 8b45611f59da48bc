package integration

import (
	"strings"
	"testing"

	"weir/transport/peerwire"
)

// The client's server repeats a publish at the next leader, and then fails. The old leader learns only afterwards that its own entry is
// dropped, and could reach the client on another server.
func TestDeposedLeaderDoesNotRefuseAPublishThatMayHaveBeenRepeated(t *testing.T) {
	f := newFailover(t, 4, "")
	old := f.leader
	f.drops = func(from, _ int, _ *peerwire.Frame) bool { return from == old }
	f.pub("S", "in.ack", "a")
	f.silenceLeader()
	f.expectAnswer(`"seq":1`)

	f.down[old] = false
	f.drops = nil
	f.rigs[old].open(failoverClient+1, `"headers":true`)
	f.rigs[old].send(failoverClient+1, "SUB in.ack 1\r\n")
	f.kill(f.origin)
	f.run(20)
	if got := f.rigs[old].read(failoverClient + 1); strings.Contains(got, "not stored") {
		t.Errorf("the message is stored, but the client got %q", got)
	}
}

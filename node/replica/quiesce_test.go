package replica

import "testing"

// Raft drops proposals until a tick ends its transfer, even if the replica has given that transfer up for another one.
func TestLeaderStaysAwakeDuringATransferThatOnlyRaftKnows(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	w.work(1, 2, 3)
	r := w.host(1).replica
	if !r.canQuiesce(nil) {
		t.Fatal("the idle leader cannot quiesce")
	}

	r.node.TransferLeader(2)
	if r.canQuiesce(nil) {
		t.Error("the leader would quiesce, and never end the transfer")
	}
}

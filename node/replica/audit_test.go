package replica

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/checkpoint"
)

func TestAuditFindsEachBrokenInvariant(t *testing.T) {
	for _, test := range []struct {
		want  string
		fault func(r *Replica)
	}{
		{want: "Raft stands still", fault: func(r *Replica) { r.node.raw.ReadIndex(nil) }},
		{want: "a group of one", fault: func(r *Replica) { r.members.sole = false }},
		{want: "only committed entries", fault: func(r *Replica) { r.applier.raftIndex++ }},
		{want: "the log has the committed", fault: func(r *Replica) { r.commit++ }},
		{want: "a serving replica leads", fault: func(r *Replica) { r.leader = false }},
		{want: "an entry of its term", fault: func(r *Replica) { r.term++ }},
		{want: "the memory of all batches", fault: func(r *Replica) { r.Proposals.bytes++ }},
		{want: "open and closed batches", fault: func(r *Replica) { r.Proposals.storing++ }},
		{want: "reads without a round", fault: func(r *Replica) { r.Reads.unassigned++ }},
		{want: "commits of members", fault: func(r *Replica) { r.members.unsynced++ }},
		{want: "no ready read", fault: func(r *Replica) {
			r.Proposals.Publish(&Published{Subject: []byte("s")})
			r.Reads.Read(func(bool) {})
			r.Reads.queue[0].after = 0 // as SkipProposals does, but without resetting examined
		}},
		{want: "Take alternates", fault: func(r *Replica) { r.Checkpoints.Saved() }},
		{want: "Take alternates", fault: func(r *Replica) {
			r.Checkpoints.Take()
			r.Checkpoints.Take()
		}},
		{want: "members that are saved", fault: func(r *Replica) {
			r.Checkpoints.Take()
			r.Checkpoints.Saved()
			r.Checkpoints.saved = snapshot{mark: checkpoint.Mark{Index: 1}} // an earlier checkpoint, with other members
			r.Checkpoints.Take()
		}},
		{want: "can be offered", fault: func(r *Replica) { r.Swap(&Installation{Machine: r.Machine(), Mark: r.Applied()}) }},
		{want: "stays due", fault: func(r *Replica) {
			r.Checkpoints.ForceFull(nil)
			r.Checkpoints.unsavedBytes = 0
		}},
	} {
		t.Run(test.want, func(t *testing.T) {
			w := newWorld(t, 1, options{members: 1})
			h := w.host(1)
			w.work(1)
			h.propose()
			w.work(1)
			h.replica.Audit()

			test.fault(h.replica)
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, test.want) {
					t.Errorf("the audit reports %s", got)
				}
			}()
			h.replica.Audit()
		})
	}
}

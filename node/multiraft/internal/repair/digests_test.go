package repair

import "testing"

func TestStandaloneServerComparesNothing(t *testing.T) {
	const group = 16
	r := New(newWorld().servers[0].step, &singleServer{}, Config{Server: 1}) // it has no replica to take a digest of
	r.Watch(group)

	r.Compare(group)
	if got := r.StandingSince(group, 0, 0); got != Confirmed {
		t.Errorf("the state is %v", got)
	}
}

// A leader that asks again must not go on counting the vote of a replica whose memory has been corrupted since.
func TestRepeatedDigestGetsAReplyOnlyIfTheLocalStateHasChanged(t *testing.T) {
	const group, index = 16, 5
	w := newWorld()
	w.group(group, []uint64{1, 2})
	w.apply(group, index)
	leader, follower := w.servers[0], w.servers[1]
	leader.repairer.Compare(group)
	w.deliver()
	if got := leader.repairer.StandingSince(group, index, 0); got != Confirmed {
		t.Fatalf("equal states are %v", got)
	}

	follower.repairer.ReceiveDigest(group, leader.id, index, leader.replicas[group].Machine().Digest())
	if len(leader.in) > 0 {
		t.Error("an unchanged replica has replied to a repeated digest")
	}

	follower.replicas[group].spoiled = 1
	leader.repairer.Compare(group)
	w.deliver()
	if got := leader.repairer.StandingSince(group, index, 0); got != Contradicted {
		t.Errorf("different states are %v", got)
	}
}

// Two replicas that wait for snapshots can stand at the same entry, which is older than all that their tallies remember.
func TestReplicasFarBehindDoNotReplyToEachOtherForever(t *testing.T) {
	const group = 16
	w := newWorld()
	w.group(group, []uint64{1, 2, 3})
	w.apply(group, 5)
	leader, behind := w.servers[0], w.servers[1:]
	for range tallyRoundsMax {
		leader.replicas[group].applied++
		leader.repairer.Compare(group)
	}
	w.deliver()

	behind[0].repairer.Compare(group)
	for range 10 {
		for _, s := range behind {
			frames := s.in
			s.in = nil
			for _, f := range frames {
				s.repairer.ReceiveDigest(group, f.from, f.frame.Index, f.frame.Digest)
			}
		}
	}
	if len(behind[0].in)+len(behind[1].in) > 0 {
		t.Error("the replicas still exchange digests after 10 round trips")
	}
}

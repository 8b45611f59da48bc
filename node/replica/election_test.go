package replica

import "testing"

// losePower restarts a host without any of its pending writes.
func (h *host) losePower() {
	h.pending = nil
	h.crash()
	h.start()
}

// campaignWithoutDisk lets a replica campaign while only the disks of the others work. It stops as soon as the replica leads.
func (w *world) campaignWithoutDisk(h *host) {
	h.replica.Campaign(h)
	for i := 0; i < 100 && !h.replica.IsLeader(); i++ {
		w.deliver()
		for _, o := range w.hosts {
			if o != h {
				o.finish()
			}
		}
	}
}

// A replica that led a term and then forgot it would lead that term again, with other entries. Those of the first time would then look as
// recent as the acknowledged ones of the second, and could replace them.
func TestForgottenElectionLosesNothing(t *testing.T) {
	broken := directedRun(t, func(w *world) {
		a, b, c := w.host(1), w.host(2), w.host(3)
		w.elect(2, 3)
		w.work(1, 2, 3)
		w.only(1, 2)
		for range 2 {
			b.propose()
			w.work(2) // the first replica has these entries in memory only, the third not at all
		}
		b.losePower()
		for range 12 {
			c.tick()
		}
		w.only(1, 2, 3)
		w.campaignWithoutDisk(a)
		w.only(1, 2)
		w.work(2)

		a.losePower()
		w.only(1, 3)
		w.elect(1, 3)
		a.propose()
		w.work(1, 3)
		w.check(len(w.acked) == 1, "%d commands are acknowledged, want 1", len(w.acked))

		a.losePower()
		w.only(2, 3)
		for range 12 {
			c.tick()
		}
		b.replica.Campaign(b)
		w.work(2, 3)
		w.patience = 0
		w.heal()
		w.finalCheck()
	})
	if broken != "" {
		t.Error(broken)
	}
}

func TestCandidateLeadsOnlyOnceItsTermIsDurable(t *testing.T) {
	w := directed(t)
	a := w.host(1)
	w.campaignWithoutDisk(a)
	if voted := w.host(2).disk.log.HardState.Vote; voted != 1 || a.replica.IsLeader() {
		t.Fatalf("before the candidate's sync: a vote for %d, leading %v", voted, a.replica.IsLeader())
	}
	if a.finish(); !a.replica.IsLeader() {
		t.Error("the votes that arrived during the sync do not count")
	}
}

// A vote may arrive after the candidate has restarted, so it must not be given for entries that a restart can take back.
func TestCandidateClaimsOnlyDurableEntries(t *testing.T) {
	w := directed(t)
	a, b, c := w.host(1), w.host(2), w.host(3)
	w.elect(2, 3)
	w.work(1, 2, 3)
	b.propose()
	w.work(2, 3)
	b.losePower()
	c.losePower()
	w.campaignWithoutDisk(a)
	if voted := c.disk.log.HardState.Vote; voted == 1 {
		t.Fatal("the candidate gets a vote for an entry that it has not synced")
	}
	if w.work(1, 2, 3); !a.replica.Serving() {
		t.Error("the election does not continue after the sync")
	}
}

// Two servers of three are up, and each of their syncs outlasts several election timeouts.
func TestDisksSlowerThanTheTimeoutStillElect(t *testing.T) {
	for timeouts := 1; timeouts <= 8; timeouts++ {
		w := directed(t)
		w.elect(1, 2)
		w.work(1, 2, 3)
		w.only(2, 3)
		w.patience = 0
		up := []*host{w.host(2), w.host(3)}
		syncTicks := timeouts * up[0].replica.config.ElectionTicks
		waited := make([]int, len(up))
		served := false
		for tick := 0; tick < 12*syncTicks && !served; tick++ {
			for i, h := range up {
				h.tick()
				if len(h.pending) > 0 {
					waited[i]++
				}
				if waited[i] == syncTicks {
					waited[i] = 0
					for range len(h.pending) {
						h.finish()
					}
				}
				for len(w.net) > 0 {
					w.deliver()
				}
				served = served || h.replica.Serving()
			}
		}
		if !served {
			t.Errorf("with syncs of %d timeouts no leader has served up to term %d", timeouts, up[0].replica.Term())
		}
	}
}

func TestRemovedLeaderLetsTheLastVoterWin(t *testing.T) {
	w := ledBy1(t, 2)
	removed, last := w.host(1), w.host(2)
	if err := removed.replica.ChangeMembers(Change{Kind: Remove, Member: Member{ID: 1, Server: 1}}, removed); err != nil {
		t.Fatal(err)
	}
	w.work(2)

	// The last voter misses both the commit and a further entry, so the removed replica will refuse its vote.
	w.only()
	removed.propose()
	removed.flush()
	w.work(1)

	w.only(1, 2)
	last.replica.ForgetLeader(last)
	last.replica.Campaign(last)
	w.work(1, 2)
	if !last.replica.IsLeader() {
		t.Fatal("the only voter does not lead")
	}
}

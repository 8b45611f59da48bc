package replica

import (
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/spec/gate"
	"weir/spec/ident"
)

// TestLoadOfAllGroupsIsBounded gathers messages in several groups that share a node.
func TestLoadOfAllGroupsIsBounded(t *testing.T) {
	gate.Only(t, "builds a large state")

	load := &Load{}
	var groups [3]*Replica
	for i := range groups {
		groups[i] = unstarted(t, load, 2)
	}
	payload := make([]byte, 1<<20)
	sent, told := 0, 0
	for i := 0; !groups[i%len(groups)].Proposals.Full(); i++ {
		groups[i%len(groups)].Proposals.Publish(&Published{Subject: []byte("s"), Payload: payload, Reply: []byte("r")})
		sent += len(payload)
	}
	if sent > LoadBytesMax || sent < LoadBytesMax/10*9 {
		t.Fatalf("%d bytes were taken, the bound is %d", sent, LoadBytesMax)
	}
	for i, g := range groups {
		if !g.Proposals.Full() || g.Proposals.Overloaded() {
			t.Errorf("group %d: full %v, jammed %v", i, g.Proposals.Full(), g.Proposals.Overloaded())
		}
	}
	groups[0].Proposals.Propose(&command.Command{Kind: command.Tick}, func(*effect.Effect) { told++ })
	groups[0].Fail(ErrRetired)
	if groups[0].Proposals.bytes != 0 || groups[1].Proposals.Full() || told != 1 {
		t.Errorf("after a group has ended: %d bytes of it, others full: %v, told %d times", groups[0].Proposals.bytes, groups[1].Proposals.Full(), told)
	}
	groups[1].Retire()
	groups[2].Retire()
	if load.bytes != 0 {
		t.Errorf("%d bytes are left", load.bytes)
	}
}

// TestReadsAreAnsweredInTheirOrder lets reads ask for further reads while they are answered.
func TestReadsAreAnsweredInTheirOrder(t *testing.T) {
	r := unstarted(t, &Load{}, 1)
	r.leader, r.serving = true, true
	var got []int
	r.Proposals.Publish(&Published{Subject: []byte("s")})
	for i := range 3 {
		r.Reads.Read(func(ok bool) {
			got = append(got, i)
			if i == 1 {
				r.Reads.Read(func(bool) { got = append(got, 10+i) })
			}
		})
	}
	r.Proposals.Publish(&Published{Subject: []byte("s")})
	r.Reads.answerReady()
	if len(got) != 0 {
		t.Fatalf("reads %v were answered before what was proposed", got)
	}
	r.Proposals.open = nil
	r.Reads.answerReady()
	if want := []int{0, 1, 11, 2}; len(got) != 4 || got[0] != want[0] || got[1] != want[1] || got[3] != want[3] {
		t.Fatalf("answered in the order %v, want %v", got, want)
	}
}

// unstarted returns the first replica of a new group with the given number of voters.
func unstarted(t *testing.T, load *Load, voters uint64) *Replica {
	t.Helper()
	config := Config{Group: 7, ID: 1, Machine: &idler{}, Load: load}
	for id := range voters {
		config.Members = append(config.Members, Member{ID: id + 1, Server: ident.Server(id + 1)})
	}
	r, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSharingGroupsLeaveBacklogToOthers(t *testing.T) {
	load := &Load{bytes: LoadBytesMax - 8<<20}
	for i := range 3 {
		p := &unstarted(t, load, 2).Proposals
		p.config.Shares = func() bool { return true }
		if p.Full() {
			t.Fatalf("group %d finds no room", i)
		}
		for !p.Full() {
			p.Publish(&Published{Subject: []byte("s"), Payload: make([]byte, 64<<10)})
		}
	}
}

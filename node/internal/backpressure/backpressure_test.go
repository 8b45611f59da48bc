package backpressure

import "testing"

// pipe is a Queue with a threshold of 100 bytes.
type pipe struct{ entered, drained int }

func (p *pipe) Congestion() (int, uint64) { return p.entered - p.drained - 100, uint64(p.drained) }

type account int

func (a *account) Throttle(bytes int) { *a += account(bytes) }

func TestChargesAreLiftedInOrderAsTheQueueDrains(t *testing.T) {
	var table Table
	var senders [3]account
	q := &pipe{}
	for i := range senders {
		q.entered += 100
		table.Charge(1, q, &senders[i], 100)
	}

	const charge = 100 + MessageBytes
	for _, c := range []struct {
		drained int
		want    [3]account
	}{{99, [3]account{0, charge, charge}}, {100, [3]account{0, 0, charge}}, {200, [3]account{}}} {
		q.drained = c.drained
		deadline := table.Release(1)
		if senders != c.want || (deadline != 0) != (senders[2] != 0) {
			t.Errorf("after %d bytes: charges %v, deadline %d; want %v", c.drained, senders, deadline, c.want)
		}
	}
	if len(table.byQueue) != 0 {
		t.Error("a queue that has drained is remembered")
	}
}

func TestStuckQueueHoldsNobodyUntilItMoves(t *testing.T) {
	var table Table
	q, released := &pipe{entered: 1000}, 0
	table.Await(0, q, func() { released++ })

	table.Release(PatienceNanos - 1)
	if released != 0 {
		t.Fatal("released early")
	}

	table.Release(PatienceNanos)
	table.Await(PatienceNanos, q, func() { released++ })
	if released != 2 {
		t.Fatalf("%d of 2 are released", released)
	}

	q.drained++
	table.Release(PatienceNanos)
	if !table.Charge(PatienceNanos, q, new(account), 1) {
		t.Error("a queue that moves again charges nothing")
	}
}

type link struct{ account }

func (*link) Shared() {}

func TestSlowQueueHoldsASharedSenderOnlyBriefly(t *testing.T) {
	var table Table
	var client account
	var leaf link
	q := &pipe{entered: 100 + 2*surchargeBytes - 1}
	expect := func(now int64, want account) {
		t.Helper()
		table.Release(now)
		if leaf.account != want || client != 2*MessageBytes {
			t.Errorf("at %d the link is charged %d, want %d; the client %d", now, leaf.account, want, client)
		}
	}

	table.Charge(0, q, &client, 0)
	table.Charge(0, q, &leaf, 0)
	expect(sharedNanos-1, 2*MessageBytes)
	expect(sharedNanos, 0)

	table.Charge(sharedNanos, q, &leaf, 0)
	expect(sharedNanos, MessageBytes)

	// A queue that is fast again divides itself among many links.
	q.drained += strideBytes
	expect(2*sharedNanos, 0)
	table.Charge(2*sharedNanos, q, &leaf, 0)
	expect(2*sharedNanos, 2*MessageBytes)
}

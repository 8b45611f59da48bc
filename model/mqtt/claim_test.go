package mqtt

import "testing"

func TestClaimHoldsOnlyForTheSubscriptionsThatWereChecked(t *testing.T) {
	owner, other := Reader{User: 1, Permissions: 1}, Reader{User: 3, Permissions: 2}
	f := newFixture()
	subscribe := func(pattern string) {
		op := subscribeOp(1, pattern)
		op.Reader = owner
		f.do(op)
	}
	claim := func(c Claim) Outcome {
		op := connectOp(2, "device")
		op.Login.Claim = &c
		return f.do(op)
	}
	checked := func() Claim {
		notices := f.Gateway(1).Notices
		return Claim{Reader: other, Approved: Checksum(other.Foreign(f.Contested(notices[len(notices)-1].Token)))}
	}

	f.do(connectOp(1, "device"))
	subscribe("a")
	if got := claim(Claim{Reader: other}); got != Contested {
		t.Fatalf("an unchecked claim is %v", got)
	}
	f.reload(t)
	outdated := checked()
	subscribe("b")
	if got := claim(outdated); got != Contested || f.Gateway(1).Session(1) == nil {
		t.Fatalf("a claim that was checked before the last subscription is %v", got)
	}
	if got := claim(checked()); got != Resumed {
		t.Fatalf("a checked claim is %v", got)
	}
}

func TestWithdrawalSparesTheWillOfALaterConnection(t *testing.T) {
	f := newFixture()
	connect := func(op Op) {
		op.Login.Will, op.Login.WillAuthor = &Message{Subject: []byte("w")}, "author"
		f.do(op)
	}

	connect(connectOp(1, "device"))
	earlier := f.Session("device").WithdrawWill()
	connect(connectOp(2, "device"))
	f.reload(t)
	if withdrawn, _, ok := f.Control(earlier); withdrawn != 0 || !ok || f.Session("device").WillAuthor() != "author" {
		t.Fatalf("%d wills are withdrawn for an earlier connection", withdrawn)
	}
	if withdrawn, _, ok := f.Control(f.Session("device").WithdrawWill()); withdrawn != 1 || !ok || f.Session("device").Will() != nil {
		t.Fatalf("%d wills are withdrawn for the present connection", withdrawn)
	}
}

package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/rules"
	"weir/spec/ident"
)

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

func TestAnotherUserGetsASessionOfItsOwnFromVersion17(t *testing.T) {
	bob := Reader{User: 3, Permissions: 2, Digests: Digests{User: 0xb0b, Permissions: 2}}
	for version, want := range map[rules.Version]Outcome{16: Contested, 17: Done} { // order-free: independent cases
		f := fixtureAt(version)
		f.away("tablet", Filter{Pattern: "alice"})
		login := connectOp(2, "tablet")
		login.Login.Claim = &Claim{Reader: bob, Approved: Unapproved}
		expect(t, "outcome", f.do(login), want)
		expect(t, "a derived session", f.Session("tablet@user-0000000000000b0b") != nil, want == Done)
		expect(t, "the first session is connected", f.Session("tablet").Connected(), false)
	}
}

func TestAFurtherUserCannotKeepTheFirstFromItsSession(t *testing.T) {
	f := newFixture()
	login := func(conn ident.Conn, user uint32, approved uint64) Outcome {
		reader := Reader{User: user, Permissions: user, Digests: Digests{User: uint64(user), Permissions: uint64(user)}}
		connect, subscribe := connectOp(conn, "tablet"), subscribeOp(conn, fmt.Sprint(user))
		connect.Login.Claim, subscribe.Reader = &Claim{Reader: reader, Approved: approved}, reader
		outcome := f.do(connect)
		f.do(subscribe)
		return outcome
	}
	const alice, bob, carol = 1, 2, 3

	login(1, alice, 0)
	f.do(Op{Kind: Disconnect, Conn: 1, SessionExpiry: NeverExpires})
	expect(t, "the second user", login(2, bob, Unapproved), Done)
	expect(t, "a third user meanwhile", []Outcome{login(3, carol, 0), login(3, carol, Unapproved)}, []Outcome{Contested, Contested})
	expect(t, "the first user", login(4, alice, 0), Resumed)
	expect(t, "the second user is connected", f.isConnected(2), false)
	expect(t, "the second user meanwhile", login(5, bob, Unapproved), Contested)
}

func TestTheLongestDerivedIDFitsAnArchive(t *testing.T) {
	for extra, want := range []bool{true, false} {
		f := newFixture()
		f.away(DeriveID(strings.Repeat("x", OwnerClientIDBytesMax+extra), Reader{}), Filter{Pattern: "t"})
		capture, _ := f.Capture()
		_, accepted := f.restored(t, capture.Archive())
		expect(t, "restored", accepted, want)
	}
}

func TestOnlyDerivedIDsAreCut(t *testing.T) {
	clientID, derived := CutDerivedID(DeriveID("a@user-b", Reader{Digests: Digests{User: 1}}))
	expect(t, "a derived id", []any{clientID, derived}, []any{"a@user-b", true})
	for _, id := range []string{"", "a", "a@user-1", "a@user-0000000g00000001", "a-user-0000000000000001", "a@user-00000000000000001"} {
		clientID, derived := CutDerivedID(id)
		expect(t, id, []any{clientID, derived}, []any{id, false})
	}
}

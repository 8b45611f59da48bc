package peerwire

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// TestFieldsKeepTheirPositionsOnTheWire pins the encoding, which servers of earlier releases share.
func TestFieldsKeepTheirPositionsOnTheWire(t *testing.T) {
	x := []byte("x")
	for _, c := range []struct {
		frame Frame
		body  string // one character per byte; digits stand for their value
	}{
		{Frame{Kind: Pong, Clock: 2, Token: 3}, "00230 00000000"},
		{Frame{Kind: Interest, Interest: InterestState{Behind: true, Count: 5, Marks: 2}}, "15200 00000000"},
		{Frame{Kind: Interest, Group: 4, Topic: x}, "00004 00001x000"},
		{Frame{Kind: Msg, Plain: true, MsgFlags: 1, MsgSubject: x}, "10100 00001x000"},
		{Frame{Kind: Request, Conn: 1, Token: 3, Group: 4, Client: x}, "01034 0000001x0"},
		{Frame{Kind: Request, Confirmation: x}, "00000 00001x000"},
		{Frame{Kind: Reply, Index: 2, Subject: x}, "00200 01x000000"},
		{Frame{Kind: Response, Index: 2, MsgSubject: x}, "00200 00001x000"},
		{Frame{Kind: NotLeader, ReturnedKind: 7}, "07000 00000000"},
		{Frame{Kind: Ask, Version: 2, Topic: x}, "00200 00001x000"},
		{Frame{Kind: SnapPart, Snapshot: SnapshotRange{Part: 1, Offset: 2}, Topic: x}, "01200 00001x000"},
		{Frame{Kind: SnapEnd, OK: true, Reason: x}, "10000 00001x000"},
		{Frame{Kind: Digest, Index: 2, Digest: 3}, "00230 00000000"},
		{Frame{Kind: Join, Invitation: Invitation{Offered: true, Founders: 3, Members: x}}, "13000 0000001x0"},
		{Frame{Kind: Taken, TakenBytes: 9}, "09000 00000000"},
		{Frame{Kind: Follow, Mirror: MirrorPosition{NoWait: true, Seq: 2}, Filters: x}, "10200 01x000000"},
		{Frame{Kind: Copies, OK: true, Mirror: MirrorPosition{Lag: 5, Seq: 2}, Reason: x}, "15200 00001x000"},
		{Frame{Kind: Piece, Last: true, Payload: x}, "10000 00000000x"},
		{Frame{Kind: Known, Server: 3, Address: x}, "00030 01x000000"},
	} {
		wire := Begin(nil, c.frame.Kind)
		for _, b := range []byte(strings.ReplaceAll(c.body, " ", "")) {
			if b != 'x' {
				b -= '0'
			}
			wire = append(wire, b)
		}
		wire = Seal(wire, 0)
		if got := Append(nil, &c.frame); !bytes.Equal(got, wire) {
			t.Errorf("%v is encoded as %x, want %x", c.frame.Kind, got, wire)
		}
		var got Frame
		if err := Parse(wire, &got); err != nil || !cmp.Equal(got, c.frame, cmpopts.EquateEmpty()) {
			t.Errorf("%v is decoded as %+v, %v", c.frame.Kind, got, err)
		}
	}
}

func TestEveryKindHasAName(t *testing.T) {
	for k := Raft; k <= kindMax; k++ {
		if kindNames[k] == "" {
			t.Errorf("%v has no name", k)
		}
	}
}

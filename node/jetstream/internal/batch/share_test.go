package batch

import (
	"testing"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// TestAccountsLeaveRoomForBatchesOfOthers has accounts, one after the other, open as many batches as they can, or large ones.
func TestAccountsLeaveRoomForBatchesOfOthers(t *testing.T) {
	const size = 1000
	for name, limits := range map[string]Limits{ // order-free: the cases are independent
		"batches": {Total: 64, PerStream: 1000}, "bytes": {Bytes: 64 * size, Total: 1e6, PerStream: 1e6},
	} {
		s := NewStage(limits)
		hdr := []byte("NATS/1.0\r\nNats-Batch-Sequence: 1\r\n\r\n")
		fill := func(stream ident.Group, account string) (taken int) {
			for ; ; taken++ {
				m := &bridge.Message{Subject: []byte("s"), Header: hdr, Payload: make([]byte, size-len(hdr)-1)}
				got := s.Take(0, Owner{stream, account}, []byte{byte(taken), byte(taken >> 8)}, m)
				if got.Refused != nil {
					if got.Refused.ErrCode != jsapi.CodeAtomicPublishTooManyInflight {
						t.Fatalf("%s: refused %v", name, got.Refused)
					}
					return taken
				}
			}
		}
		for i, account := range []string{"A", "B", "C", "D"} {
			if got, least := fill(ident.Group(i), account), 64>>(i+1)-2; got < least {
				t.Errorf("%s: account %s has room for %d, want %d at least", name, account, got, least)
			}
		}
		for i := range ident.Group(4) {
			s.Drop(i)
		}
		if got := fill(1, ""); got < 60 || len(s.shares) != 0 {
			t.Errorf("%s: an only account has room for %d, and shares are %v", name, got, s.shares)
		}
	}
}

package batch

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
)

func TestBatchesAroundTheirSize(t *testing.T) {
	payload := make([]byte, BytesMax)
	const second = "NATS/1.0\r\nNats-Batch-Sequence: 2\r\n\r\n"
	for _, n := range []int{BytesMax, BytesMax + 1} {
		s := NewStage(Limits{})
		wantTaken(t, take(s, 0, "a", 1, ""))
		m := &bridge.Message{Subject: []byte("s"), Header: []byte(second), Payload: payload[:n-s.bytes-len("s"+second)]}
		got := s.Take(0, Owner{Stream: 1}, []byte("a"), m)
		if n > BytesMax {
			wantRefused(t, got, jsapi.CodeAtomicPublishTooLargeBatch, Large)
			if want := fmt.Sprint(BytesMax, " bytes"); !strings.HasSuffix(got.Refused.Description, want) {
				t.Errorf("%q does not name the limit of %s", got.Refused.Description, want)
			}
		} else {
			wantTaken(t, got)
			got = take(s, 0, "a", 3, "eob") // the marker is not stored, and needs no room
			if all, _ := payloads(got.Members); len(all) != 2 || len(all[1]) != len(m.Payload) {
				t.Errorf("a full batch commits %d messages: %v", len(all), got.Refused)
			}
		}
		if s.bytes != 0 || len(s.batches) != 0 {
			t.Errorf("%d bytes: the stage keeps %d bytes of %d batches", n, s.bytes, len(s.batches))
		}
	}
}

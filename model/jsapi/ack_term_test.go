package jsapi

import "testing"

func TestReasonOfTermIsBounded(t *testing.T) {
	body := ParseAckBody(append([]byte("+TERM "), make([]byte, 2*termBytesMax)...))
	if body.Kind != AckTerm || len(body.Reason) != termBytesMax-len("+TERM ") {
		t.Errorf("%v with a reason of %d bytes", body.Kind, len(body.Reason))
	}
}

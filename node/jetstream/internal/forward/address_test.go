package forward

import (
	"reflect"
	"testing"
)

func TestAddressIsParsedOnlyWhenItIsWhole(t *testing.T) {
	want := address{
		kind: kindAck, repeated: true, server: 1 << 63, boot: 1<<56 + 2, group: 3, number: 1 << 40, oldest: 300, after: 6,
		link: 1 << 14, spelled: spelledLimit, reply: []byte("inbox"),
	}
	encoded := want.append(nil)

	var got address
	if !got.parse(encoded) || !reflect.DeepEqual(got, want) {
		t.Errorf("parsed %+v, want %+v", got, want)
	}
	for length := range len(encoded) - len(want.reply) {
		if got.parse(encoded[:length]) {
			t.Errorf("the first %d bytes pass for an address", length)
		}
	}

	want.reply = encoded
	if got.parse(want.append(nil)) {
		t.Error("an address inside an address is accepted")
	}
}

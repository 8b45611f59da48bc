package counter

import "testing"

// Each replica writes this header into its own copy of the message.
func TestSourcesHeaderIsTheSameWithEveryVersionOfGo(t *testing.T) {
	update := Update{Subject: []byte("caf\xe9"), Payload: []byte(`{"val":"1"}`), Incr: []byte("1"), Source: []byte("S 1")}
	got, _, err := Zero().Add(&update)
	if want := `{"S":{"caf\ufffd":"1"}}`; err != nil || got.Sources != want {
		t.Errorf("got %s and the error %v, want %s", got.Sources, err, want)
	}
}

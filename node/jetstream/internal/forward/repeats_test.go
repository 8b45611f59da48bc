package forward

import (
	"strconv"
	"testing"

	"weir/spec/ident"
)

func TestExpectedRepeatsAreBoundedAndForgotten(t *testing.T) {
	var r repeats
	for i := range repeatsMax + 1 {
		if got := r.expect(1, publisher{}, strconv.AppendInt(nil, int64(i), 10), nil); got != (i < repeatsMax) {
			t.Fatalf("publish %d is remembered: %v", i, got)
		}
	}
	if !r.expect(1+repeatNanos, publisher{conn: 1}, nil, nil) || r.count != 1 || len(r.publishers) != 1 {
		t.Errorf("later %d publishes of %d publishers are remembered, want only the new one", r.count, len(r.publishers))
	}
}

func TestSameMessageIsNewOnceItsRepeatIsStored(t *testing.T) {
	var r repeats
	r.expect(1, publisher{}, nil, []byte("x"))
	for i, payload := range []string{"x", "y", "x"} {
		if !r.admit(1, publisher{}, nil, []byte(payload)) {
			t.Errorf("message %d is refused", i)
		}
	}
}

func TestRepeatOfAnUncapturedPublishIsOrderedWithinItsStream(t *testing.T) {
	var r repeats
	for _, name := range []string{"a1", "b1", "b2", "c1", "c2"} {
		r.expect(repeatNanos-1, publisher{1, unknownStream}, []byte(name), nil)
	}

	// The letter is the stream. A sweep follows the first message.
	for i, name := range []string{"a2", "a1", "b1", "b2", "c2", "c1"} {
		want := name != "a1" && name != "c1"
		if got := r.admit(repeatNanos-1+int64(i), publisher{1, ident.Group(name[0])}, []byte(name), nil); got != want {
			t.Errorf("%s is admitted: %v", name, got)
		}
	}
}

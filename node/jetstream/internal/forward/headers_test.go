package forward

import (
	"bytes"
	"errors"
	"testing"

	"weir/node/jetstream/internal/api"
	"weir/transport/peerwire"
)

func TestEachRequestArrivesWithItsOwnHeader(t *testing.T) {
	headers := map[byte]*api.SharedHeader{}
	for _, name := range []byte("abc") {
		headers[name] = &api.SharedHeader{Bytes: bytes.Repeat([]byte{name}, api.SharedHeadersBytes/2)}
	}

	var sender, receiver sessionHeaders
	// Two headers fit. A frame that the route refuses must leave no trace, even if it would have started over.
	for i, step := range []struct {
		name             byte
		refused, carried bool
	}{
		{'a', true, true}, {'a', false, true}, {'a', false, false}, {'b', false, true}, {'c', true, true}, {'a', false, false},
		{'b', false, false}, {'c', false, true}, {'a', false, true}, {'c', false, false}, {'a', false, false},
	} {
		shared := headers[step.name]
		f := peerwire.Frame{Header: shared.Bytes}
		sender.abbreviate(&f, shared)
		if carried := len(f.Header) > 0; carried != step.carried {
			t.Errorf("frame %d has a header of %d bytes", i, len(f.Header))
		}
		if step.refused {
			continue
		}
		sender.noteSent(shared)
		if _, err := receiver.expand(&f); err != nil || !bytes.Equal(f.Header, shared.Bytes) {
			t.Fatalf("frame %d arrives with the header %.5q, and the error %v", i, f.Header, err)
		}
	}
}

func TestAWrongNumberOfAHeaderEndsTheSession(t *testing.T) {
	for i, f := range []peerwire.Frame{
		{Queue: []byte{0}}, {Queue: []byte{2}}, {Queue: []byte{0x80}}, {Queue: []byte{3}, Header: []byte("b")},
		{Queue: []byte{2}, Header: make([]byte, api.SharedHeadersBytes)},
	} {
		receiver := sessionHeaders{received: []*api.SharedHeader{{Bytes: []byte("a")}}, receivedBytes: 1}
		if _, err := receiver.expand(&f); !errors.Is(err, peerwire.ErrMalformed) {
			t.Errorf("frame %d gives %v", i, err)
		}
	}
}

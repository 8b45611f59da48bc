package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"weir/model/jsapi"
	"weir/spec/gate"
)

// readMessage returns the first message of the next batch.
func readMessage(r *Reader) (m Message, err error) {
	b, err := r.Read()
	if len(b.Messages) > 0 {
		m = b.Messages[0]
	}
	return m, err
}

func TestEntriesAroundTheirBounds(t *testing.T) {
	room := make([]byte, MessageBytesMax+2*NameBytesMax)
	for _, c := range []struct {
		name, header, payload uint64
		fits                  bool
	}{
		{NameBytesMax - 1, 0, 0, true},
		{NameBytesMax, 0, 0, true},
		{NameBytesMax + 1, 0, 0, false},
		{1, 0, MessageBytesMax - 1, true},
		{1, 0, MessageBytesMax, true},
		{1, 0, MessageBytesMax + 1, false},
		{1, MessageBytesMax, 0, true},
		{1, MessageBytesMax + 1, 0, false},
		{NameBytesMax, 10, MessageBytesMax - 10, true},
		{1, 10, MessageBytesMax - 9, false},
		{1, 10, math.MaxUint64 - 9, false}, // the sum wraps around
	} {
		plain := (&State{StreamState: jsapi.StreamState{Msgs: 1, FirstSeq: 1, LastSeq: 1}}).Append(room[:0])
		for _, n := range []uint64{c.name, 0, 1, c.header, c.payload} {
			plain = binary.AppendUvarint(plain, n)
		}
		if c.fits { // the others must be refused before their bytes are awaited
			plain = plain[:len(plain)+int(c.name+c.header+c.payload)]
		}
		m, err := readMessage(&Reader{plain: plain})
		whole := err == nil && len(m.Subject) == int(c.name) && len(m.Header) == int(c.header) && len(m.Payload) == int(c.payload)
		refused := errors.Is(err, ErrMalformed) && strings.Contains(err.Error(), "larger than any message")
		if whole != c.fits || refused == c.fits {
			t.Errorf("%+v: read %d, %d and %d bytes, %v", c, len(m.Subject), len(m.Header), len(m.Payload), err)
		}
	}
}

// Other writers may use larger frames than this package does.
func TestFramesAroundTheirBound(t *testing.T) {
	for n := frameBytesMax - 1; n <= frameBytesMax+1; n++ {
		plain := bytes.Repeat([]byte("x"), n)
		//lint:ignore SA1019 S2 is part of the stored format.
		for kind, body := range [][]byte{frameCompressed: s2.Encode(nil, plain), framePlain: plain} {
			frame := binary.LittleEndian.AppendUint32(nil, uint32(kind|(frameSumBytes+len(body))<<8))
			frame = append(binary.LittleEndian.AppendUint32(frame, frameSum(plain)), body...)
			got, taken, err := takeFrame(nil, frame, false)
			whole := err == nil && taken == len(frame) && bytes.Equal(got, plain)
			if fits := n <= frameBytesMax; whole != fits || errors.Is(err, ErrMalformed) == fits {
				t.Errorf("a frame of kind %d with %d bytes gives %d, %v", kind, n, len(got), err)
			}
		}
	}
	longest := s2.MaxEncodedLen(frameBytesMax) + frameSumBytes
	for n := longest - 1; n <= longest+1; n++ {
		if _, _, err := takeFrame(nil, binary.LittleEndian.AppendUint32(nil, uint32(n<<8)), false); (err == nil) != (n <= longest) {
			t.Errorf("the head of a frame of %d bytes: %v", n, err)
		}
	}
}

// A consumer that has as many pending messages as a server allows must be restorable. Its document is larger than any message.
func TestDocumentsAroundTheirBounds(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const start = `{"config":{},"state":{}`
	for _, c := range []struct {
		name, filler string
		bytes        int
		refusal      string
	}{
		{"larger than a message", " ", MessageBytesMax + 1, ""},
		{"too large", " ", DocumentBytesMax + 1, "larger than"},
		{"too many members", `,"":0 `, 7 * documentMembersMax, "members"},
	} {
		plain := (&State{StreamState: jsapi.StreamState{Consumers: 1}}).Append(nil)
		for _, n := range []int{len(consumerPrefix) + 1, 0, 0, 0, c.bytes} {
			plain = binary.AppendUvarint(plain, uint64(n))
		}
		if c.bytes <= DocumentBytesMax {
			filler := strings.Repeat(c.filler, (c.bytes-len(start)-1)/len(c.filler))
			plain = fmt.Appendf(plain, "%sc%s%s}%s", consumerPrefix, start, filler, strings.Repeat(" ", c.bytes-len(start)-1-len(filler)))
		}
		b, err := (&Reader{plain: plain}).Read()
		if restored := err == nil && len(b.Consumers) == 1; restored != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %d consumers, %v", c.name, len(b.Consumers), err)
		}
	}
}

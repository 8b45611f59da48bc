package peerwire

import (
	"bytes"
	"slices"
	"testing"
)

func TestPartsAreTheSameBytesAsAWholeFrame(t *testing.T) {
	p := InParts(&Frame{Kind: Raft, Group: 300}, [][]byte{[]byte("one "), nil, []byte("two")})
	if KindOf(p[0]) != Raft || GroupOf(p[0]) != 300 {
		t.Errorf("the first part shows kind %v and group %d", KindOf(p[0]), GroupOf(p[0]))
	}

	p.Seal()
	want := Append(nil, &Frame{Kind: Raft, Group: 300, Payload: []byte("one two")})
	if got := bytes.Join(p, nil); !bytes.Equal(got, want) || p.Len() != len(want) {
		t.Errorf("the parts are %x and count as %d bytes, want %x", got, p.Len(), want)
	}
}

func TestFrameThatNeedsPiecesHasNoParts(t *testing.T) {
	mebibyte := make([]byte, 1<<20)
	if p := InParts(&Frame{Kind: Raft}, slices.Repeat([][]byte{mebibyte}, FrameBytesMax>>20)); p != nil {
		t.Errorf("there is a frame of %d bytes", p.Len())
	}
}

package peerwire

import (
	"errors"
	"testing"

	"pgregory.net/rapid"

	"weir/spec/gate"
)

// TestPiecesMakeTheFrame cuts frames of all kinds into pieces of all sizes, with other frames between them.
func TestPiecesMakeTheFrame(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawFrame(t)
		want.Kind = Kind(rapid.IntRange(1, int(Piece)-1).Draw(t, "kind"))
		other := Append(nil, &Frame{Kind: Ping, Token: 7})
		size := len(Append(nil, want)) - HeadBytes
		most := rapid.OneOf(rapid.IntRange(1, size+1), rapid.IntRange(size-1, size+1)).Draw(t, "most")
		data := cut(append(other, Append(nil, want)...), len(other), max(most, 1))
		var joiner Joiner
		for len(data) > 0 {
			frame, rest, err := Split(data)
			if err != nil {
				t.Fatal(err)
			}
			var f Frame
			if err := Parse(frame, &f); err != nil {
				t.Fatal(err)
			}
			data = rest
			if f.Kind != Piece {
				continue
			}
			whole, err := joiner.Join(&f)
			if err != nil || (whole != nil) != (len(data) == 0) {
				t.Fatalf("with %d bytes left: %d bytes, %v", len(data), len(whole), err)
			}
			if whole == nil {
				continue
			}
			if err := ParseVerified(whole, &f); err != nil || !same(&f, want) {
				t.Fatalf("got %+v and %v, want %+v", f, err, want)
			}
		}
	})
}

// TestFramesAroundTheLargestSize sends frames that just fit, and some that do not.
func TestFramesAroundTheLargestSize(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	payload := make([]byte, FrameBytesMax)
	overhead := len(Append(nil, &Frame{Kind: Msg})) - HeadBytes
	for _, size := range []int{FrameBytesMax - overhead, FrameBytesMax - overhead + 1} {
		data := Append(nil, &Frame{Kind: Msg, Payload: payload[:size]})
		var joiner Joiner
		got := -1
		for len(data) > 0 {
			frame, rest, err := Split(data)
			var f Frame
			if err = errors.Join(err, Parse(frame, &f)); err != nil {
				t.Fatal(err)
			}
			data = rest
			if f.Kind == Piece {
				whole, err := joiner.Join(&f)
				if err != nil {
					t.Fatal(err)
				}
				if whole == nil {
					continue
				}
				if err := ParseVerified(whole, &f); err != nil {
					t.Fatal(err)
				}
			}
			got = len(f.Payload)
		}
		if got != size {
			t.Errorf("a message of %d bytes arrives with %d", size, got)
		}
	}
}

// TestWrongPiecesAreRefused joins what no server sends.
func TestWrongPiecesAreRefused(t *testing.T) {
	inner := Append(nil, &Frame{Kind: Piece, Payload: []byte("x")})[HeadBytes:]
	for _, f := range []*Frame{{Kind: Piece, Last: true}, {Kind: Piece, Last: true, Payload: inner}} {
		if _, err := new(Joiner).Join(f); !errors.Is(err, ErrMalformed) {
			t.Errorf("%+v: %v", f, err)
		}
	}
	cutOff, err := new(Joiner).Join(&Frame{Kind: Piece, Last: true, Payload: []byte{byte(Msg)}})
	if err == nil {
		err = ParseVerified(cutOff, new(Frame))
	}
	if !errors.Is(err, ErrMalformed) {
		t.Errorf("a frame of one byte: %v", err)
	}
}

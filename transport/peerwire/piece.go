package peerwire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A frame that is larger than FrameBytesMax travels in pieces: frames of their own, one behind the other, that a Joiner puts
// together again. Other frames may be between them.

// PieceBytesMax is how much of a frame one piece has, WholeBytesMax how large a frame may be at all: more than the largest
// message that a server can be configured to take, with its header.
const (
	PieceBytesMax = 16 << 20
	WholeBytesMax = 3 << 30
)

// Fits reports whether a frame can be sent at all.
func Fits(f *Frame) bool {
	s := f.slots()
	size := len(f.Account) + len(*s.subject) + len(f.Reply) + len(f.Queue) + len(*s.text) + len(f.Header) + len(f.Payload) + len(*s.extra)
	for _, q := range f.Queues {
		size += len(q) + binary.MaxVarintLen64
	}
	return size < WholeBytesMax-1024 && len(f.Queues) <= QueuesMax
}

// cut replaces the frame from start to the end of dst, which has no valid head yet, by its pieces of at most so many bytes.
func cut(dst []byte, start, most int) []byte {
	whole := bytes.Clone(dst[start+HeadBytes:])
	dst = dst[:start]
	for len(whole) > 0 {
		n := min(len(whole), most)
		dst = Append(dst, &Frame{Kind: Piece, Last: n == len(whole), Payload: whole[:n]})
		whole = whole[n:]
	}
	return dst
}

// Joiner puts the pieces of one session together. Its zero value is ready.
type Joiner struct{ data []byte }

// Join takes the next piece. With the last one it returns the whole frame, for Parse. The pieces have to be those of a frame
// that could not be sent as one.
func (j *Joiner) Join(piece *Frame) (whole []byte, err error) {
	if len(piece.Payload) == 0 || len(j.data)+len(piece.Payload) > WholeBytesMax {
		return nil, fmt.Errorf("%w: a piece of %d bytes after %d", ErrMalformed, len(piece.Payload), len(j.data))
	}
	if j.data == nil {
		j.data = make([]byte, HeadBytes, HeadBytes+2*len(piece.Payload))
	}
	j.data = append(j.data, piece.Payload...)
	if !piece.Last {
		return nil, nil
	}
	whole, j.data = j.data, nil
	if KindOf(whole) == Piece {
		return nil, fmt.Errorf("%w: pieces of a piece", ErrMalformed)
	}
	binary.LittleEndian.PutUint32(whole[4:], crc32.Checksum(whole[HeadBytes:], castagnoli))
	return whole, nil
}

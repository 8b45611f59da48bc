package peerwire

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// A frame that is larger than FrameBytesMax, or would hold up a slow route, travels in pieces: frames of their own that a Joiner puts
// together again. Other frames may be between them, also pieces with another Token.

// PieceBytesMax is how much of a frame one piece has, WholeBytesMax how large a frame may be at all: more than the largest
// message that a server can be configured to take, with its header.
const (
	PieceBytesMax = 16 << 20
	WholeBytesMax = 3 << 30
)

// ProgressNanos is how often a transport reports that bytes arrive while they complete no frame. Without that, a server that sends a large
// frame over a slow route would seem silent.
const ProgressNanos = int64(100e6)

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

// What a Joiner holds at most: frames that have begun, and their bytes.
const (
	joinedFrames = 1 << 21
	joinedBytes  = WholeBytesMax + 1<<30
)

// Joiner puts the pieces of one session together. Its zero value is ready.
type Joiner struct {
	begun map[uint64][]byte // by Token, with room for the head
	bytes int
}

// Join takes the next piece of a frame. With the last one it returns the whole frame, for ParseVerified. That frame has no
// checksum, because each piece had its own.
func (j *Joiner) Join(piece *Frame) (whole []byte, err error) {
	data, n := j.begun[piece.Token], len(piece.Payload)
	if n == 0 || len(data)+n > WholeBytesMax || j.bytes+n > joinedBytes || len(j.begun) > joinedFrames {
		return nil, fmt.Errorf("%w: a piece of %d bytes after %d of %d frames", ErrMalformed, n, j.bytes, len(j.begun))
	}

	if data == nil {
		data = make([]byte, HeadBytes, HeadBytes+2*n)
	}
	data = append(data, piece.Payload...)
	j.bytes += n
	if !piece.Last {
		if j.begun == nil {
			j.begun = map[uint64][]byte{}
		}
		j.begun[piece.Token] = data
		return nil, nil
	}

	delete(j.begun, piece.Token)
	j.bytes -= len(data) - HeadBytes
	if KindOf(data) == Piece {
		return nil, fmt.Errorf("%w: pieces of a piece", ErrMalformed)
	}
	binary.LittleEndian.PutUint32(data, uint32(len(data)-HeadBytes))
	return data, nil
}

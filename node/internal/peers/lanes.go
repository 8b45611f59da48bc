package peers

import (
	"bytes"
	"encoding/binary"
	"slices"

	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// laneID names a lane. Each Raft group has one for its log and one for its snapshots; all other frames share messageLane.
type laneID uint64

const messageLane laneID = 0

func raftLane(group ident.Group) laneID     { return laneID(group)<<2 | 1 }
func snapshotLane(group ident.Group) laneID { return laneID(group)<<2 | 2 }

// laneOf returns the lane of a whole frame.
func laneOf(frame []byte) laneID {
	switch peerwire.KindOf(frame) {
	case peerwire.Raft:
		return raftLane(peerwire.GroupOf(frame))
	case peerwire.SnapGet, peerwire.SnapPart, peerwire.SnapEnd:
		return snapshotLane(peerwire.GroupOf(frame))
	}
	return messageLane
}

// lane is a queue of frames that keep their order.
type lane struct {
	id laneID
	// chunks hold one large frame or several small ones each. None is empty, and no two buffers share memory.
	chunks []chunk
	bytes  int
	// begun is the number of bytes at the front that are the rest of a frame whose first pieces have left.
	begun int
}

// lanes holds the frames that wait for a route. The lanes take turns, and a frame that is too large for a turn leaves in pieces. Every second
// turn is for messages, so that their share does not depend on the number of groups. The zero value is empty.
type lanes struct {
	messages     lane
	messagesTurn bool
	byID         map[laneID]*lane // those of groups
	turns        []*lane          // the values of byID
	bytes        int
}

// frameBytes returns the size of the first frame, which this server has encoded.
func frameBytes(frames []byte) int {
	return peerwire.HeadBytes + int(binary.LittleEndian.Uint32(frames))
}

// find returns a lane, or nil for that of a group which has nothing waiting.
func (ls *lanes) find(id laneID) *lane {
	if id == messageLane {
		return &ls.messages
	}
	return ls.byID[id]
}

// push adds one frame to the end of a lane. It takes over the frame's memory if owned is set, which it must be for parts, and copies it
// otherwise.
func (ls *lanes) push(id laneID, c chunk, owned bool) {
	l := ls.find(id)
	if l == nil {
		if ls.byID == nil {
			ls.byID = map[laneID]*lane{}
		}
		l = &lane{id: id}
		ls.byID[id] = l
		ls.turns = append(ls.turns, l)
	}

	switch last, frame := len(l.chunks)-1, c.frames; {
	case owned:
		l.chunks = append(l.chunks, c)
	case last < 0 || l.chunks[last].parts != nil || max(len(l.chunks[last].frames), len(frame)) > bufferBytes:
		l.chunks = append(l.chunks, chunk{frames: slices.Clone(frame)})
	case len(l.chunks[last].frames)+len(frame) > bufferBytes: // small frames have filled a chunk, and will fill the next
		l.chunks = append(l.chunks, chunk{frames: append(make([]byte, 0, bufferBytes), frame...)})
	default:
		l.chunks[last].frames = append(l.chunks[last].frames, frame...)
	}
	l.bytes += c.bytes()
	ls.bytes += c.bytes()
}

// discard drops the frames of a group's lane that have not begun to leave.
func (ls *lanes) discard(id laneID) {
	l := ls.byID[id]
	if l == nil {
		return
	}

	var kept []chunk
	if l.begun > 0 {
		kept = append(kept, chunk{frames: l.chunks[0].frames[:l.begun]})
	}
	ls.bytes -= l.bytes - l.begun
	l.chunks, l.bytes = kept, l.begun
}

// next moves about limit bytes of the lane whose turn it is to out, and returns by how much that has grown. There must be bytes in some lane.
func (ls *lanes) next(out *output, limit int) (sent int) {
	l := &ls.messages
	ls.messagesTurn = l.bytes > 0 && (!ls.messagesTurn || len(ls.turns) == 0)
	if !ls.messagesTurn {
		l, ls.turns[0] = ls.turns[0], nil
		ls.turns = ls.turns[1:]
	}

	ls.bytes -= l.bytes
	sent = l.take(out, limit)
	ls.bytes += l.bytes

	if l.bytes == 0 {
		delete(ls.byID, l.id)
		assert.True(l.begun == 0, "a lane ends with a whole frame", uint64(l.id), uint64(l.begun))
		assert.True(len(ls.turns) > 0 || ls.bytes == ls.messages.bytes, "no bytes wait without a lane", uint64(ls.bytes))
	} else if !ls.messagesTurn {
		ls.turns = append(ls.turns, l)
	}
	return sent
}

// take moves about limit bytes to out, as whole frames or as pieces, and returns by how much that has grown.
func (l *lane) take(out *output, limit int) (sent int) {
	for sent < limit && l.bytes > 0 {
		room, first := limit-sent, l.chunks[0]
		if l.begun > 0 {
			n := min(l.begun, room)
			l.begun -= n
			before := len(out.open())
			out.frames = peerwire.Append(out.frames, &peerwire.Frame{Kind: peerwire.Piece, Token: uint64(l.id), Last: l.begun == 0, Payload: l.pop(n)})
			sent += len(out.frames) - before
			continue
		}

		leavesAsItIs := first.parts != nil || first.bytes() >= bufferBytes/2
		switch size := frameBytes(first.head()); {
		case leavesAsItIs && first.bytes() <= room:
			out.adopt(l.popChunk())
			sent += first.bytes()
		case size <= room:
			out.frames = append(out.open(), l.pop(size)...)
			sent += size
		case size <= limit:
			return sent // it fits the next turn
		default:
			if first.parts != nil {
				l.chunks[0] = chunk{frames: bytes.Join(first.parts, nil)} // it needs no checksum, because each piece gets one
			}
			l.pop(peerwire.HeadBytes)
			l.begun = size - peerwire.HeadBytes
		}
	}
	return sent
}

// pop removes and returns n bytes of the first chunk, which is a buffer.
func (l *lane) pop(n int) []byte {
	frames := l.chunks[0].frames
	if n == len(frames) {
		return l.popChunk().frames
	}
	l.chunks[0].frames = frames[n:]
	l.bytes -= n
	return frames[:n]
}

// popChunk removes and returns the first chunk.
func (l *lane) popChunk() chunk {
	first := l.chunks[0]
	l.chunks[0] = chunk{}
	l.chunks = l.chunks[1:]
	l.bytes -= first.bytes()
	return first
}

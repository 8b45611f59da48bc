package peers

import (
	"bytes"
	"encoding/binary"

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
	id     laneID
	frames bytes.Buffer
	// begun is the number of bytes at the front that are the rest of a frame whose first pieces have left.
	begun int
}

// lanes holds the frames that wait for a route. The lanes take turns, and a frame that is too large for a turn leaves in pieces.
// The zero value is empty.
type lanes struct {
	byID  map[laneID]*lane
	turns []*lane // the values of byID
	bytes int
}

// frameBytes returns the size of the first frame, which this server has encoded.
func frameBytes(frames []byte) int {
	return peerwire.HeadBytes + int(binary.LittleEndian.Uint32(frames))
}

// waiting returns the bytes in a lane.
func (ls *lanes) waiting(id laneID) int {
	if l := ls.byID[id]; l != nil {
		return l.frames.Len()
	}
	return 0
}

// push copies a frame to the end of a lane.
func (ls *lanes) push(id laneID, frame []byte) {
	l := ls.byID[id]
	if l == nil {
		if ls.byID == nil {
			ls.byID = map[laneID]*lane{}
		}
		l = &lane{id: id}
		ls.byID[id] = l
		ls.turns = append(ls.turns, l)
	}

	l.frames.Write(frame)
	ls.bytes += len(frame)
}

// discard drops the frames of a lane that have not begun to leave.
func (ls *lanes) discard(id laneID) {
	if l := ls.byID[id]; l != nil {
		ls.bytes -= l.frames.Len() - l.begun
		l.frames.Truncate(l.begun)
	}
}

// next appends about limit bytes of the lane whose turn it is. There must be bytes in some lane.
func (ls *lanes) next(dst []byte, limit int) []byte {
	l := ls.turns[0]
	ls.turns[0] = nil
	ls.turns = ls.turns[1:]

	ls.bytes -= l.frames.Len()
	dst = l.take(dst, limit)
	ls.bytes += l.frames.Len()

	if l.frames.Len() > 0 {
		ls.turns = append(ls.turns, l)
	} else {
		delete(ls.byID, l.id)
		assert.True(l.begun == 0, "a lane ends with a whole frame", uint64(l.id), uint64(l.begun))
		assert.True(len(ls.turns) > 0 || ls.bytes == 0, "no bytes wait without a lane", uint64(ls.bytes))
	}
	return dst
}

// take moves up to limit bytes to dst, as whole frames or as pieces.
func (l *lane) take(dst []byte, limit int) []byte {
	for room := limit; room > 0 && l.frames.Len() > 0; {
		if l.begun > 0 {
			n := min(l.begun, room)
			l.begun -= n
			room -= n
			dst = peerwire.Append(dst, &peerwire.Frame{Kind: peerwire.Piece, Token: uint64(l.id), Last: l.begun == 0, Payload: l.frames.Next(n)})
			continue
		}

		switch size := frameBytes(l.frames.Bytes()); {
		case size <= room:
			room -= size
			dst = append(dst, l.frames.Next(size)...)
		case size <= limit:
			return dst // it fits the next turn
		default:
			l.frames.Next(peerwire.HeadBytes)
			l.begun = size - peerwire.HeadBytes
		}
	}
	return dst
}

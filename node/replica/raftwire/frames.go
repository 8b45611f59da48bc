package raftwire

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/transport/peerwire"
)

// Copying entries into frames and out of them takes time in proportion to their size. The functions of this file let a host do both
// outside the engine.

// SharedBytesMin is the size from which the data of an entry is worth a part of its own.
const SharedBytesMin = 16 << 10

func isShared(e *pb.Entry) bool { return len(e.GetData()) >= SharedBytesMin }

// MessageParts returns the output of AppendMessage in slices, of which some are the data of large entries. It returns nil for a message
// that has no such entry.
func MessageParts(m *pb.Message) (parts [][]byte) {
	if m.GetType() != pb.MsgApp || !slices.ContainsFunc(m.Entries, isShared) {
		return nil
	}

	const usualHeadBytes = 64
	own := appendHead(make([]byte, 0, usualHeadBytes+entryHeadBytesMax*len(m.Entries)), m)
	for _, e := range m.Entries {
		own = appendEntryHead(own, e)
		if isShared(e) {
			parts = append(parts, own, e.GetData())
			own = own[len(own):]
		} else {
			own = append(own, e.GetData()...)
		}
	}
	if len(own) > 0 {
		parts = append(parts, own)
	}
	return parts
}

// ParseFrames appends the message of each Raft frame among whole, verified frames to dst. It stops at the first frame that is malformed,
// and leaves it to the engine to report that frame. The messages do not alias the frames.
func ParseFrames(dst []*pb.Message, frames []byte) []*pb.Message {
	var f peerwire.Frame
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err != nil {
			break
		}
		frames = rest
		if peerwire.KindOf(frame) != peerwire.Raft {
			continue
		}

		if peerwire.ParseVerified(frame, &f) != nil {
			break
		}
		m, err := ParseMessage(f.Payload)
		if err != nil {
			break
		}
		dst = append(dst, m)
	}
	return dst
}

package command

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/spec/ident"
)

// Sender identifies a publish by the server that received it from its client and forwarded it to the leader.
type Sender struct {
	// Server is that server, and Boot distinguishes the runs of its process.
	Server ident.Server
	Boot   uint64
	// Number is what the server calls the publish. Its numbers rise in the order in which it forwards to a stream, and are never 0.
	Number uint64
	// Oldest is the lowest number of which the server still needs the result.
	Oldest uint64
}

// Run names the sender of Count consecutive commands of a batch, from the position First on. Their numbers are consecutive too.
type Run struct {
	First, Count uint64
	// Sender has the Number of the first command, and the Oldest of the last.
	Sender
}

// Extend adds the command at a position to the run if it continues that, and reports whether it does.
func (r *Run) Extend(position uint64, s *Sender) bool {
	sameSender := s.Server == r.Server && s.Boot == r.Boot
	if !sameSender || position != r.First+r.Count || s.Number != r.Number+r.Count {
		return false
	}
	r.Count++
	r.Oldest = s.Oldest
	return true
}

// AppendForwarded appends a Forwarded command with the given runs, which are in the order of their positions.
func AppendForwarded(dst []byte, runs []Run) []byte {
	// The size is known only afterwards. Moving the body behind it is cheaper than encoding it twice.
	dst = append(dst, byte(Forwarded))
	start := len(dst)
	for i := range runs {
		r := &runs[i]
		dst = appendUvarints(dst, r.First, r.Count, r.Number, r.Oldest)

		// Most batches have one sender or two, in turns that each take many runs.
		repeated := i > 0 && r.Server == runs[i-1].Server && r.Boot == runs[i-1].Boot
		dst = fields.AppendBool(dst, repeated)
		if !repeated {
			dst = appendUvarints(dst, uint64(r.Server), r.Boot)
		}
	}

	var scratch [binary.MaxVarintLen64]byte
	size := binary.AppendUvarint(scratch[:0], uint64(len(dst)-start))
	dst = append(dst, size...)
	copy(dst[start+len(size):], dst[start:])
	copy(dst[start:], size)
	return dst
}

// Next replaces r, which is the zero Run or the preceding one, by the next run in the Payload of a Forwarded command. It reports false
// at the end.
func (r *Run) Next(payload *fields.Reader) bool {
	if payload.Len() == 0 {
		return false
	}
	r.First = payload.Uvarint()
	r.Count = payload.Uvarint()
	r.Number = payload.Uvarint()
	r.Oldest = payload.Uvarint()
	if repeated := payload.Bool(); !repeated {
		r.Server = ident.Server(payload.Uvarint())
		r.Boot = payload.Uvarint()
	}
	return !payload.Failed()
}

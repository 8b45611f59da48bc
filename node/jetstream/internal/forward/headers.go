package forward

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"weir/node/internal/peers"
	"weir/node/jetstream/internal/api"
	"weir/transport/peerwire"
)

// A header with a user's subscribe rules can be far larger than its request. So the requests on one server share it (api.SharedHeaders),
// and it crosses each session with another server only once. The sender numbers such headers in Frame.Queue, as a uvarint:
//
//	Queue 1, Header A    the receiver forgets all headers, and remembers A
//	Queue 2, Header B    the receiver remembers B too
//	Queue 1, no Header   the request has the header A
//	Queue 1, Header C    C would have exceeded the bound, so the sender starts over
//
// Requests and their returns keep their order within a session, and only the sender decides what is forgotten. So the receiver knows
// every number that it gets. No client has a say in the numbers, and outside a frame a request always has its whole header.

// sessionHeaders has the numbered headers of one session, in both directions.
type sessionHeaders struct {
	peer *peers.Peer
	// The values of sent are 1 to len(sent), and received[i] has the number i+1. Each direction has at most api.SharedHeadersBytes.
	sent                     map[*api.SharedHeader]uint64
	received                 []*api.SharedHeader
	sentBytes, receivedBytes int

	encoded [binary.MaxVarintLen64]byte // scratch space for Frame.Queue
}

// numberOf returns the number with which a header has been sent, or else the number that it gets next.
func (s *sessionHeaders) numberOf(shared *api.SharedHeader) (number uint64, known bool) {
	if number, known = s.sent[shared]; known {
		return number, true
	}
	if s.sentBytes+len(shared.Bytes) > api.SharedHeadersBytes {
		return 1, false
	}
	return uint64(len(s.sent)) + 1, false
}

// abbreviate numbers the header of a frame, and leaves it out if the receiver has it. If the frame is then sent, call noteSent.
func (s *sessionHeaders) abbreviate(f *peerwire.Frame, shared *api.SharedHeader) {
	number, known := s.numberOf(shared)
	f.Queue = binary.AppendUvarint(s.encoded[:0], number)
	if known {
		f.Header = nil
	}
}

func (s *sessionHeaders) noteSent(shared *api.SharedHeader) {
	number, known := s.numberOf(shared)
	if known {
		return
	}
	if number == 1 {
		s.sent, s.sentBytes = map[*api.SharedHeader]uint64{}, 0
	}
	s.sent[shared] = number
	s.sentBytes += len(shared.Bytes)
}

// expand undoes abbreviate, and returns the header. After an error the session has to end.
func (s *sessionHeaders) expand(f *peerwire.Frame) (*api.SharedHeader, error) {
	number, _ := binary.Uvarint(f.Queue) // 0 if it is invalid
	if len(f.Header) > 0 {
		if number == 1 {
			s.received, s.receivedBytes = nil, 0
		}
		if number != uint64(len(s.received))+1 || s.receivedBytes+len(f.Header) > api.SharedHeadersBytes {
			return nil, fmt.Errorf("%w: a header of %d bytes cannot have the number %d", peerwire.ErrMalformed, len(f.Header), number)
		}
		s.received = append(s.received, &api.SharedHeader{Bytes: bytes.Clone(f.Header)})
		s.receivedBytes += len(f.Header)
	}

	if number == 0 || number > uint64(len(s.received)) {
		return nil, fmt.Errorf("%w: no header has the number %d", peerwire.ErrMalformed, number)
	}
	shared := s.received[number-1]
	f.Header, f.Queue = shared.Bytes, nil
	return shared, nil
}

func (fw *Forwarder) headersOf(p *peers.Peer) *sessionHeaders {
	s := fw.sessions[p.ID]
	if s == nil || s.peer != p {
		s = &sessionHeaders{peer: p}
		fw.sessions[p.ID] = s
	}
	return s
}

// abbreviateHeader abbreviates a frame, and returns the session that must note it as sent. It returns nil, and leaves the frame alone, if
// shared or p is nil.
func (fw *Forwarder) abbreviateHeader(p *peers.Peer, f *peerwire.Frame, shared *api.SharedHeader) *sessionHeaders {
	if shared == nil || p == nil {
		return nil
	}
	s := fw.headersOf(p)
	s.abbreviate(f, shared)
	return s
}

// expandHeader gives a received frame its whole header, and returns that header if it was numbered. After an error the session has to end.
func (fw *Forwarder) expandHeader(p *peers.Peer, f *peerwire.Frame) (*api.SharedHeader, error) {
	if len(f.Queue) == 0 {
		return nil, nil
	}
	return fw.headersOf(p).expand(f)
}

// shareHeader lets a request use the shared copy of its header, if it can have one.
func (r *Relay) shareHeader(m *Message) {
	if !m.Request {
		return
	}
	if m.shared = r.headers.Share(r.env.Now(), m.Header); m.shared != nil {
		m.Header = m.shared.Bytes
	}
}

// heldHeaders is api.SharedHeaders.Held for the requests that are queued or kept.
func (r *Relay) heldHeaders(yield func(*api.SharedHeader) bool) {
	kept := []*requests{&r.kept.local}
	for _, o := range r.outages { // order-free: a set
		kept = append(kept, &o.pulls)
	}
	for _, l := range r.queues { // order-free: a set
		kept = append(kept, &l.sent.requests)
		for i := range l.queued {
			if !yield(l.queued[i].shared) {
				return
			}
		}
	}

	for _, q := range kept {
		for _, k := range q.byNumber { // order-free: a set
			if !yield(k.shared) {
				return
			}
		}
	}
}

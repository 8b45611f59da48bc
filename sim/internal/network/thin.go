package network

import "weir/transport/peerwire"

// Line returns the line of one direction between two servers. Frames of all kinds cross it in order, and then meet the latency and the
// faults of the mesh.
func (m *Mesh) Line(from, to int) *Line { return m.link(from, to).line }

// thin reports whether frames that a server sends in a session have to cross the line. One without a shape is skipped once it is empty.
func (m *Mesh) thin(s *session, from, to int) bool {
	pipe := s.side(from).pipe
	return m.Line(from, to).shape != Shape{} || pipe != nil && pipe.Unread() > 0
}

// pipe returns the connection on which a server sends in a session.
func (m *Mesh) pipe(s *session, from, to int) *Pipe {
	e := s.side(from)
	if e.pipe != nil {
		return e.pipe
	}

	var received []byte
	reportedAt := m.host.Now()
	e.pipe = m.Line(from, to).Pipe(Ends{Receive: func(data []byte) {
		if s.dead {
			e.pipe.Abort()
			return
		}
		received = append(received, data...)
		n := wholeFrames(received)
		if n == 0 && m.host.Now()-reportedAt < peerwire.ProgressNanos {
			return
		}

		reportedAt = m.host.Now()
		if n == 0 && !m.link(from, to).blocked() {
			m.push(from, to, reportedAt, parcel{session: s.id, sender: e.hello.ID})
		}
		m.carry(s, from, to, received[:n])
		received = received[n:]
	}})
	return e.pipe
}

// wholeFrames returns the size of the complete frames at the start of data.
func wholeFrames(data []byte) (size int) {
	for len(data)-size >= peerwire.HeadBytes {
		frame, _, err := peerwire.Split(data[size:])
		if err != nil {
			break
		}
		size += len(frame)
	}
	return size
}

// blocked reports whether nothing passes in the direction.
func (l *link) blocked() bool { return l.cuts > 0 || l.line.shape.Silent }

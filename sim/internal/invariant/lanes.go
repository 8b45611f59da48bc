package invariant

import (
	"slices"

	"weir/spec/ident"
	"weir/transport/peerwire"
)

// cutFrame is a frame of which a server has sent some pieces.
type cutFrame struct {
	token  uint64
	pieces peerwire.Joiner
	// passedBy are the frames that have been completed since its first piece.
	passedBy []frameOrder
}

// frameOrder is equal for frames that must keep their order, however a server assigns its lanes.
type frameOrder struct {
	kind  peerwire.Kind
	group ident.Group
}

func orderOf(frame []byte) frameOrder {
	return frameOrder{peerwire.KindOf(frame), peerwire.GroupOf(frame)}
}

// SessionBegins forgets the pieces that were sent to a server in earlier sessions.
func (m *Monitor) SessionBegins(with ident.Server) { delete(m.cut, with) }

// CheckLanes checks that the frames which leave for a server in pieces join up, and are not overtaken by their like.
func (m *Monitor) CheckLanes(to ident.Server, frames []byte) {
	for len(frames) > 0 {
		frame, rest, err := peerwire.Split(frames)
		if err != nil {
			return // Sending reports it
		}
		frames = rest

		if peerwire.KindOf(frame) == peerwire.Piece {
			frame = m.join(to, frame)
		}
		for i := range m.cut[to] {
			if c := &m.cut[to][i]; frame != nil && !slices.Contains(c.passedBy, orderOf(frame)) {
				c.passedBy = append(c.passedBy, orderOf(frame))
			}
		}
	}
}

// join takes a piece, and returns the whole frame with the last one.
func (m *Monitor) join(to ident.Server, piece []byte) (whole []byte) {
	var f peerwire.Frame
	err := peerwire.Parse(piece, &f)
	at := slices.IndexFunc(m.cut[to], func(c cutFrame) bool { return c.token == f.Token })
	if at < 0 {
		at = len(m.cut[to])
		m.cut[to] = append(m.cut[to], cutFrame{token: f.Token})
	}

	c := &m.cut[to][at]
	if err == nil {
		whole, err = c.pieces.Join(&f)
	}
	if whole != nil {
		err = peerwire.ParseVerified(whole, &f)
		if slices.Contains(c.passedBy, orderOf(whole)) {
			m.checker.Violate("frame-overtaken", "node %d lets a frame of kind %v and group %d pass an earlier one", m.Index, f.Kind, f.Group)
		}
		m.cut[to] = slices.Delete(m.cut[to], at, at+1)
	}
	if err != nil {
		m.checker.Violate("malformed-frame", "node %d sends pieces that make no frame: %v", m.Index, err)
	}
	return whole
}

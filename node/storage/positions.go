package storage

import (
	"path"

	"weir/node/event"
	"weir/spec/ident"
)

// positionsFile is the note of how far the unreplicated streams of other servers have got.
const positionsFile = "positions"

func (s *Storage) savePositions(positions map[ident.Group]event.Position) error {
	return writeNote(s.plainFS, path.Join(s.dir, positionsFile), positions)
}

// Positions returns what the last event.SavePositions has written, or nil if that cannot be read: no data depends on it.
func (s *Storage) Positions() (positions map[ident.Group]event.Position) {
	if readNote(s.plainFS, path.Join(s.dir, positionsFile), &positions) != nil {
		return nil
	}
	return positions
}

package storage

import (
	"path"

	"weir/node/event"
	"weir/spec/ident"
)

// digestsFile is the note in which an orderly stop leaves the digest of each group. It stays true when the server runs on, under whichever
// release, because it names the entries that the digests belong to.
const digestsFile = "digests"

// saveDigests carries out event.SaveDigests.
func (s *Storage) saveDigests(digests map[ident.Group]event.StateDigest) error {
	return writeNote(s.plainFS, path.Join(s.dir, digestsFile), digests)
}

// loadDigests adds the digests of the last orderly stop to the recovered groups.
func (s *Storage) loadDigests(groups []event.Group) {
	var digests map[ident.Group]event.StateDigest
	if readNote(s.plainFS, path.Join(s.dir, digestsFile), &digests) != nil {
		return // no data depends on the note: the start goes on as after a crash
	}
	for i := range groups {
		groups[i].AtStop = digests[groups[i].ID]
	}
}

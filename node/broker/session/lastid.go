package session

import (
	"slices"

	"weir/model/header"
)

// hideLastID returns the header, with a mark if a wrong expectation would make a stream quote a message ID that the user may not read.
func (p *policy) hideLastID(to, hdr []byte) []byte {
	if !header.Has(hdr, header.ExpectedLastMsgID) {
		return hdr
	}

	// A stream that this server does not know, and one with other inputs or a transform, may hold any subject.
	stored := []string{">"}
	if stream := p.table.Guard.Capturer(to); stream != nil && len(stream.Sources) == 0 && stream.SubjectTransform == nil {
		stored = stream.Subjects
	}
	hidden := func(pattern string) bool {
		return !p.MaySubscribe([]byte(pattern)) || p.permissions.Filters([]byte(pattern))
	}
	if !slices.ContainsFunc(stored, hidden) {
		return hdr
	}
	return header.Set(hdr, header.HideLastMsgID, "true")
}

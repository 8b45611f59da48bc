package importer

import (
	"bytes"
	"slices"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/subject"
)

// readAdvisories are the subjects on which a server reports that it is read. The import causes these itself, so a stream that stores them
// never comes to rest.
var readAdvisories = []string{advisory.SubjectAPIAudit, advisory.SubjectSnapshotCreate + "*", advisory.SubjectSnapshotComplete + "*"}

func isAdvisory(m *archive.Message) bool {
	return bytes.HasPrefix(m.Subject, []byte("$JS.EVENT.ADVISORY."))
}

// fromReading reports whether a message is one of readAdvisories, or an advisory about a consumer of the import.
func fromReading(m *archive.Message) bool {
	matches := func(pattern string) bool { return subject.Overlaps(pattern, string(m.Subject)) }
	return isAdvisory(m) && (slices.ContainsFunc(readAdvisories, matches) || bytes.Contains(m.Subject, []byte("."+pullerPrefix)))
}

// listensTo reports whether a stream stores messages that match one of the patterns.
func listensTo(config *jsapi.StreamConfig, patterns ...string) bool {
	for _, pattern := range patterns {
		if slices.ContainsFunc(config.Subjects, func(own string) bool { return subject.Overlaps(own, pattern) }) {
			return true
		}
	}
	return false
}

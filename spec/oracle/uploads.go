package oracle

import (
	"slices"
	"strings"
	"time"

	"weir/model/rules"
)

// upload has the sequences of the first chunk and of the metadata of an object that was complete when its metadata was stored.
type upload struct{ firstChunk, metadata uint64 }

// noteUpload must see each message that is stored.
func (s *Stream) noteUpload(m Message) {
	o := s.objectOf(m)
	if !s.Version.Has(rules.PurgeSparesNewObject) || o.NUID == "" || o.Chunks == 0 || o.Deleted {
		return
	}
	chunks := s.seqsOn("$O." + strings.TrimPrefix(s.Config.Name, "OBJ_") + ".C." + o.NUID)
	if uint64(len(chunks)) >= o.Chunks {
		s.uploads = append(s.uploads, upload{firstChunk: chunks[0], metadata: m.Seq})
	}
}

// SparedObject returns the sequence of the metadata for whose sake Purge removes nothing with these arguments, or 0. That takes a purge of
// exactly the chunks of a current object, which is among the last 16,384 and less than a day old.
func (s *Stream) SparedObject(filter string, seq, keep uint64) uint64 {
	chunks := s.seqsOn(filter)
	wildcard := slices.Contains(split(filter), "*") || slices.Contains(split(filter), ">")
	refused := s.Config.Sealed || s.Config.DenyPurge
	if len(chunks) == 0 || wildcard || refused || seq > 0 || keep > 0 {
		return 0
	}

	var metadata *Message
	for _, u := range s.uploads[max(len(s.uploads)-16384, 0):] {
		if u.firstChunk == chunks[0] {
			metadata = s.at(u.metadata)
		}
	}
	current := metadata != nil && metadata.Seq == slices.Max(s.seqsOn(metadata.Subject))
	if !current || s.Clock-metadata.Time >= int64(24*time.Hour) {
		return 0
	}
	return metadata.Seq
}

// seqsOn returns the sequences of the messages with exactly this subject.
func (s *Stream) seqsOn(subject string) (seqs []uint64) {
	for _, m := range s.Messages {
		if m.Subject == subject {
			seqs = append(seqs, m.Seq)
		}
	}
	return seqs
}

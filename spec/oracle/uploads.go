package oracle

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/model/rules"
)

// upload has the sequences of the first chunk and of the metadata of an object that was complete when its metadata was stored.
type upload struct{ firstChunk, metadata uint64 }

// postponedPurge is a purge of the subject chunks that waits while a message is the current metadata of its object.
type postponedPurge struct {
	chunks   string
	metadata Message
}

// noteUpload must see each message before it is stored.
func (s *Stream) noteUpload(m Message) {
	o := s.objectOf(m)
	if !s.Version.Has(rules.PurgeSparesNewObject) || o.NUID == "" || o.Chunks == 0 || o.Deleted {
		return
	}
	subject := s.chunkSubject(o)
	if chunks := s.seqsOn(subject); uint64(len(chunks)) >= o.Chunks {
		// Under the old rule, the oldest upload is forgotten if it is one too many, or if its metadata is gone.
		for !s.Version.Has(rules.PurgeSparesEveryObject) && len(s.uploads) > 0 && (len(s.uploads) == 16384 || s.at(s.uploads[0].metadata) == nil) {
			s.uploads = s.uploads[1:]
		}
		s.uploads = append(s.uploads, upload{firstChunk: chunks[0], metadata: m.Seq})
	}
	if slices.ContainsFunc(s.postponed, func(p postponedPurge) bool { return p.chunks == subject }) {
		s.postpone(subject, m)
	}
}

func (s *Stream) chunkSubject(o object) string {
	return "$O." + strings.TrimPrefix(s.Config.Name, "OBJ_") + ".C." + o.NUID
}

// checkVersion refuses metadata for chunks that have lost all their names, if its own name has been written since they last got one.
func (s *Stream) checkVersion(m Message) *jsapi.Error {
	o := s.objectOf(m)
	if !s.Version.Has(rules.ReplacedObjectsStayReplaced) || o.NUID == "" || o.Chunks == 0 || o.Deleted {
		return nil
	}
	chunks, versions := s.seqsOn(s.chunkSubject(o)), s.seqsOn(m.Subject)
	if len(chunks) == 0 || len(versions) == 0 || s.currentMetadata(s.chunkSubject(o)) != nil {
		return nil
	}

	outdated := false
	for _, u := range s.uploads {
		if u.firstChunk == chunks[0] {
			outdated = u.metadata < slices.Max(versions)
		}
	}
	if outdated {
		return jsapi.CodeStreamStoreFailed.With(jsapi.ObjectReplaced)
	}
	return nil
}

// postpone lets the purge of a subject wait for a message, and for no other. Of more than 16,384 purges, that with the oldest metadata is
// forgotten.
func (s *Stream) postpone(chunks string, metadata Message) {
	s.postponed = slices.DeleteFunc(s.postponed, func(p postponedPurge) bool { return p.chunks == chunks || p.metadata.Seq == metadata.Seq })
	s.postponed = append(s.postponed[max(len(s.postponed)-16383, 0):], postponedPurge{chunks, metadata})
	slices.SortFunc(s.postponed, func(a, b postponedPurge) int { return cmp.Compare(a.metadata.Seq, b.metadata.Seq) })
}

// purgeBeforeChunk carries out the purge of the subject on which a message is about to be stored.
func (s *Stream) purgeBeforeChunk(m Message) {
	stored := func() bool { return s.Config.Retention != jsapi.InterestRetention || s.wanted(m) }
	s.carryOutPurges(func(p postponedPurge) bool { return p.chunks == m.Subject && stored() })
}

// purgeReplaced carries out the purge that has waited for the predecessor of a message that was just stored. If the object has another
// name, the purge waits for that instead.
func (s *Stream) purgeReplaced(m Message) {
	replaced := func(p postponedPurge) bool {
		return p.metadata.Subject == m.Subject && p.metadata.Seq != m.Seq && s.at(p.metadata.Seq) != nil
	}
	for _, p := range slices.Clone(s.postponed) {
		if !replaced(p) || !s.Version.Has(rules.PurgeWaitsForEveryName) {
			continue
		}
		if other := s.currentMetadata(p.chunks); other != nil {
			s.postpone(p.chunks, *other)
		}
	}
	s.carryOutPurges(replaced)
}

// purgeOrphans follows each request that has removed a message. Under the old rule, it carries out the purges whose metadata is gone.
func (s *Stream) purgeOrphans() {
	if !s.Version.Has(rules.PurgeWaitsForEveryName) {
		s.carryOutPurges(func(p postponedPurge) bool { return s.at(p.metadata.Seq) == nil })
	}
}

func (s *Stream) carryOutPurges(due func(postponedPurge) bool) {
	var waiting []postponedPurge
	for _, p := range s.postponed {
		if due(p) {
			s.remove(func(m Message) bool { return m.Subject == p.chunks })
		} else {
			waiting = append(waiting, p)
		}
	}
	s.postponed = waiting
}

// SparedObject returns the sequence of the metadata for whose sake Purge removes nothing yet with these arguments, or 0. That takes a purge of
// exactly the chunks of a current object. Under the old rule, the object must be less than a day old.
func (s *Stream) SparedObject(filter string, seq, keep uint64) uint64 {
	wildcard := slices.Contains(split(filter), "*") || slices.Contains(split(filter), ">")
	refused := s.Config.Sealed || s.Config.DenyPurge
	tooLong := len(filter) > 512 && s.Version.Has(rules.SparedPurgePostponed)
	if wildcard || refused || tooLong || seq > 0 || keep > 0 {
		return 0
	}

	metadata := s.currentMetadata(filter)
	if metadata == nil || s.Clock-metadata.Time >= int64(24*time.Hour) && !s.Version.Has(rules.PurgeSparesEveryObject) {
		return 0
	}
	return metadata.Seq
}

// currentMetadata returns the newest upload that names the chunks on a subject and is the last message under its name.
func (s *Stream) currentMetadata(subject string) (current *Message) {
	chunks := s.seqsOn(subject)
	for _, u := range s.uploads {
		if len(chunks) == 0 || u.firstChunk != chunks[0] {
			continue
		}
		if m := s.at(u.metadata); m != nil && m.Seq == slices.Max(s.seqsOn(m.Subject)) {
			current = m
		} else if !s.Version.Has(rules.PurgeWaitsForEveryName) {
			current = nil
		}
	}
	return current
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

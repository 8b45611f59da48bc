package consumerset

import (
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/digest"
)

// The index does not know which messages are dead letters. They are recognized by the subject in the configuration of their consumer. But
// dead letters outlive that consumer, and somebody still has to look at them. So the stream remembers the subject when a consumer that
// has left dead letters is deleted, or stops using the subject.

// OrphanedSubjectsMax bounds the remembered subjects, because each checkpoint has them all. Further subjects are not remembered while the
// stream still has dead letters on so many others.
const OrphanedSubjectsMax = 256

// orphans holds the former dead-letter subjects, the oldest first. Each occurs once. Its dead letters may have been removed since.
type orphans []orphan

type orphan struct {
	subject string
	// last is the newest message on the subject that can be a dead letter. An application may use the subject for something else later.
	last uint64
}

// noteOrphans follows the end of a consumer's use of a dead-letter subject, which may be empty.
func (s *Set) noteOrphans(subject string) {
	if subject == "" || !s.entry.Rules.Has(rules.DeadLettersOutliveConsumers) {
		return
	}
	s.orphans = slices.DeleteFunc(s.orphans, func(o orphan) bool { return o.subject == subject || s.countUpTo(o.subject, o.last) == 0 })
	if last := s.index.Subjects.Last([]byte(subject)); last != 0 && len(s.orphans) < OrphanedSubjectsMax {
		s.orphans = append(s.orphans, orphan{subject: subject, last: last})
	}
}

// OrphanedDeadLetters counts the dead letters on each subject that a consumer has stopped using, if any are left.
func (s *Set) OrphanedDeadLetters() (counts []jsapi.SubjectCount) {
	for _, o := range s.orphans {
		if n := s.countUpTo(o.subject, o.last); n > 0 {
			counts = append(counts, jsapi.SubjectCount{Subject: o.subject, Msgs: n})
		}
	}
	return counts
}

// countUpTo returns the number of messages on a subject up to a sequence.
func (s *Set) countUpTo(subject string, last uint64) uint64 {
	if s.index.Subjects.Last([]byte(subject)) == 0 {
		return 0
	}
	return s.index.Subjects.Seqs(s.index.Subjects.Find([]byte(subject))).CountRange(1, last)
}

// AppendOrphans appends the former dead-letter subjects to the head section. It appends nothing if there are none.
func (s *Set) AppendOrphans(dst []byte) []byte {
	if len(s.orphans) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.orphans)))
	for _, o := range s.orphans {
		dst = binary.AppendUvarint(fields.AppendText(dst, o.subject), o.last)
	}
	return dst
}

// ReadOrphans decodes an output of AppendOrphans that is not empty.
func (l *Loader) ReadOrphans(r *fields.Reader) {
	for range r.Count() {
		l.orphans = append(l.orphans, orphan{subject: string(r.Bytes()), last: r.Uvarint()})
	}
}

func (all orphans) digest(h uint64) uint64 {
	for _, o := range all {
		h = digest.Mix(h, digest.Mix(digest.Text(o.subject), o.last))
	}
	return h
}

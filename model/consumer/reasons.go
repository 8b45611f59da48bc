package consumer

import (
	"strings"
	"unicode/utf8"
)

// TermReasonMax bounds the bytes of a worker's reason that a dead letter keeps.
const TermReasonMax = 1024

// termReasons holds the reasons that workers gave with their Terms, until the dead letters are stored. A dead letter normally follows its
// Term in the same log entry, but it may also come much later, and from another leader.
//
// Only pending entries in the phase terminated have a reason, and no reason is empty. The zero value is an empty table.
type termReasons struct {
	bySeq map[uint64]string
	// hash is the exclusive or of the digests of the reasons.
	hash uint64
}

// of returns the reason for which a message was terminated, or "".
func (t *termReasons) of(seq uint64) string { return t.bySeq[seq] }

// add records the reason of a message that has none. An empty reason is ignored.
func (t *termReasons) add(seq uint64, reason string) {
	if reason == "" {
		return
	}
	if t.bySeq == nil {
		t.bySeq = map[uint64]string{}
	}
	t.bySeq[seq] = reason
	t.hash ^= reasonDigest(seq, reason)
}

// remove forgets the reason of a message, if it has one.
func (t *termReasons) remove(seq uint64) {
	if reason := t.of(seq); reason != "" {
		delete(t.bySeq, seq)
		t.hash ^= reasonDigest(seq, reason)
	}
}

func reasonDigest(seq uint64, reason string) uint64 {
	h := mix(seq)
	for i := range len(reason) {
		h = mix(h ^ uint64(reason[i]))
	}
	return h
}

// shortReason cuts a reason to TermReasonMax bytes without splitting a character. The result does not keep a long reason alive.
func shortReason(reason string) string {
	if len(reason) <= TermReasonMax {
		return reason
	}
	end := TermReasonMax
	for end > TermReasonMax-utf8.UTFMax+1 && !utf8.RuneStart(reason[end]) {
		end--
	}
	return strings.Clone(reason[:end])
}

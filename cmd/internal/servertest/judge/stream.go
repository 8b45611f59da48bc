package judge

import (
	"cmp"
	"maps"
	"slices"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// complete reports whether the history and the read-back begin with the first message of the stream.
func (s *stream) complete() bool { return s.rules.Inherited == 0 }

// countMessages compares the read-back with the stream's own count, and counts the acknowledged messages in it.
func (s *stream) countMessages() {
	messages := s.final.Messages
	if s.complete() && s.final.Count != uint64(len(messages)) {
		s.fail("miscounted", 0, "the state counts %d messages, %d can be read", s.final.Count, len(messages))
	}

	for _, op := range s.ops {
		if !acknowledged(op) {
			continue
		}
		// Package witness and package check both take a publish without a sequence for one that promised nothing.
		if op.Seq == 0 {
			s.fail(string(witness.Lost), op.Return, "publish #%d on %s was acknowledged without a sequence", op.ID, op.Subject)
		}

		i, found := slices.BinarySearchFunc(messages, op.Seq, func(m history.Message, seq uint64) int { return cmp.Compare(m.Seq, seq) })
		if found && messages[i].Value == op.ID {
			s.verdict.Intact++
		}
	}
}

// acknowledged reports whether op is a publish that the server claims to have stored.
func acknowledged(op *record.Op) bool {
	return op.Kind == history.Publish && op.Outcome == history.OK && !op.Duplicate
}

// checkCreates checks that a create which succeeded found no key: its subject held nothing before, or a delete marker.
func (s *stream) checkCreates() {
	writes := map[string][]*record.Op{}
	unsure := map[string]bool{} // An unanswered deletion may lie between any two writes of these keys.
	for _, op := range s.ops {
		if acknowledged(op) {
			writes[op.Subject] = append(writes[op.Subject], op)
		} else if op.DeletesKey && op.Outcome == history.Unknown {
			unsure[op.Subject] = true
		}
	}

	for _, key := range slices.Sorted(maps.Keys(writes)) {
		ordered := writes[key]
		slices.SortFunc(ordered, func(a, b *record.Op) int { return cmp.Compare(a.Seq, b.Seq) })
		for i, op := range ordered[1:] {
			if before := ordered[i]; op.CreatesKey && !before.DeletesKey && !unsure[key] {
				s.fail("created-over", op.Return, "%s was created at %d while it had the value of %d", key, op.Seq, before.Seq)
			}
		}
	}
}

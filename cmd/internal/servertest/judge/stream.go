package judge

import (
	"cmp"
	"maps"
	"slices"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/witness"
	"weir/model/subject"
)

// findProofs applies the rules that hold in any part of a history, and reports whether one is broken.
func (s *stream) findProofs(drained bool) bool {
	facts := s.rules.Stream
	facts.Drained = drained
	if s.final != nil {
		facts.Final = &s.final.Final
	}

	var ops []*witness.Op
	for _, op := range s.ops {
		// Package witness takes the subject of a read for that of its message, and knows deliveries by their sequence.
		readsFilter := op.Kind == history.GetLast && op.Seq != 0 && subject.HasWildcard(op.Subject)
		unnumbered := op.Kind == history.Deliver && op.Seq == 0
		if !readsFilter && !unnumbered && !op.Nak {
			ops = append(ops, &op.Op)
		}
	}

	findings := witness.Find(ops, facts)
	for _, f := range findings {
		s.add(Violation{Class: string(f.Class), At: f.Proof[len(f.Proof)-1].Return, proof: f.Proof})
	}
	return len(findings) > 0
}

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

// searchStepsMax bounds each search of Porcupine.
const searchStepsMax = 4_000_000

// small reports whether Porcupine can search the stream as a whole, and not only each of its subjects.
func (s *stream) small() bool {
	const opsMax, clientsMax = 600, 5

	clients := map[int]bool{}
	for _, op := range s.ops {
		clients[op.Client] = true
	}
	return len(s.ops) <= opsMax && len(clients) <= clientsMax
}

// checkWhole applies the rules that need a complete history, such as that no message is invented and that limits hold.
func (s *stream) checkWhole(e *Evidence) {
	config := s.rules.Config
	rules := &check.Rules{
		Name:              s.name,
		MaxMsgs:           int(max(config.MaxMsgs, 0)),
		MaxMsgsPerSubject: int(max(config.MaxMsgsPerSubject, 0)),
		Vanishes:          config.MaxAge > 0 || config.MaxBytes > 0,
		Window:            s.rules.WindowNanos,
		Forgets:           e.Log.Now() >= s.rules.WindowNanos,
	}
	records := recordsOf(s.ops)

	violations := check.Check(records, &s.final.Final, rules)
	if e.Search {
		search := check.SearchKeys
		if s.small() {
			search = check.SearchOrder
		}
		violations = append(violations, search(records, &s.final.Final, rules, searchStepsMax)...)
	}

	for _, v := range violations {
		if v.Class == check.NoVerdict {
			s.verdict.Undecided++
		} else {
			s.add(Violation{Class: string(v.Class), At: v.At, HTML: v.HTML, detail: v.Detail})
		}
	}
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

package check

import (
	"weir/linearizability/history"
	"weir/linearizability/internal/search"
)

// omission returns what a caller without Rules.Complete may have left out of a problem whose search has failed, or "" if nothing like that
// explains the failure.
func omission(p search.Problem, failed *search.Search) string {
	if stuckAtGap(failed) {
		return "the history may lack some of the stream's writes"
	}

	// Rules.ExpiresOutOfOrder is about the messages of one subject, so with one message per subject a caller has no cause to set it.
	if p.Limits.ExpiresAnyTime && p.Limits.MaxMsgsPerSubject == 1 && !p.Limits.ExpiresOutOfOrder {
		p.Limits.ExpiresOutOfOrder, p.Limits.StaysExpired = true, true
		if s := search.Run(p); s.Found || s.Exhausted != "" || stuckAtGap(s) {
			return "a subject may have expired before older ones"
		}
	}
	return ""
}

// stuckAtGap reports whether a search has failed at a sequence without a known writer. The search gives such a sequence to an unanswered
// publish, but it may also be older than the history, or belong to a client that was not recorded.
func stuckAtGap(s *search.Search) bool {
	written, highest := map[uint64]bool{}, uint64(0)
	for _, r := range s.Records {
		highest = max(highest, r.Seq)
		if r.Stored() {
			written[r.Seq] = true
		}
	}

	op, state := s.Stuck()
	next := state.Last() + 1
	switch {
	case op.Reads() && op.Kind != history.Info && op.Seq < next && written[op.Seq]:
		return false // No further publish could bring this message back, or make it the last one.
	case next <= highest && !written[next]:
		return true
	}

	for seq := uint64(1); seq < next; seq++ {
		// Only a message that the state holds can make a delete succeed.
		if !written[seq] && state.Step(&history.Record{Kind: history.DeleteMsg, At: seq, Return: history.Never}) != nil {
			return true
		}
	}
	return false
}

package check

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"weir/linearizability/history"
	"weir/linearizability/internal/search"
	"weir/linearizability/models"
)

// Without Rules.Complete, a search can fail although the server is right, for two reasons:
//
//   - A gap is a sequence without a known writer. The search gives it to an unanswered publish, but it may be older than the history, or
//     belong to a client that was not recorded. Its message may have any subject, may be gone, and may have replaced older messages.
//   - Rules.Vanishes may stand for acks or per-message TTLs, by which messages leave in any order. That would excuse most stale reads
//     of a subject's last message, so for these it takes Rules.ExpiresOutOfOrder, a consumer, or evidence in the read-back.
//
// So the history is searched again, with a model that allows all of that. This model also allows more than a server may do, so its failure
// proves a violation, but its success leaves the history undecided.

// omission returns what a caller without Rules.Complete may have left out of a problem whose search has failed. If nothing like that
// explains the failure, it returns "" and the search that shows the violation.
func omission(p search.Problem, final *history.Final, consumed bool, failed *search.Search) (reason string, shown *search.Search) {
	gaps := findGaps(p.Records)
	switch {
	case len(gaps.writers) > 0:
		reason = "the history may lack some of the stream's writes"
	case p.Limits.ExpiresAnyTime:
		reason = "a message may have expired before older ones"
	default:
		return "", failed
	}

	if p.Limits.ExpiresAnyTime && (consumed || outlivesNewer(p.Records, final)) {
		p.Limits.ExpiresOutOfOrder = true
	}
	relaxed := search.Run(relax(p, gaps))
	if relaxed.Found || relaxed.Exhausted != "" {
		return reason, failed
	}
	first, _ := failed.Stuck()
	if second, _ := relaxed.Stuck(); second.Return > first.Return {
		return "", relaxed // The first search has stopped at an answer that may be right.
	}
	return "", failed
}

// outlivesNewer reports whether the read-back has a message, but lacks a newer one of the same subject that no client has deleted.
func outlivesNewer(records []*history.Record, final *history.Final) bool {
	if final == nil {
		return false
	}

	oldest, accounted := map[string]uint64{}, map[uint64]bool{}
	for _, m := range final.Messages {
		oldest[m.Subject] = min(cmp.Or(oldest[m.Subject], m.Seq), m.Seq)
		accounted[m.Seq] = true
	}
	for _, r := range records {
		if r.Kind == history.DeleteMsg && r.Outcome == history.OK {
			accounted[r.At] = true
		}
	}

	return slices.ContainsFunc(records, func(r *history.Record) bool {
		first, kept := oldest[r.Subject]
		return r.Stored() && kept && r.Seq > first && !accounted[r.Seq]
	})
}

// gaps describes the sequences of a history that have no known writer.
type gaps struct {
	// writers has a made-up publish for each gap, on a subject that no client can use.
	writers []*history.Record
	// from has, for each sequence, the earliest time at which a gap at or above it was written, or history.Never.
	from  []int64
	known map[uint64]*history.Record
}

func findGaps(records []*history.Record) *gaps {
	g := &gaps{known: map[uint64]*history.Record{}}
	highest, earliest := uint64(0), int64(math.MaxInt64)
	for _, r := range records {
		highest, earliest = max(highest, r.Seq), min(earliest, r.Call)
		if r.Stored() {
			g.known[r.Seq] = r
		}
	}

	extend := func(through uint64, at int64) {
		for uint64(len(g.from)) <= through {
			g.from = append(g.from, at)
		}
	}
	for seq := uint64(1); seq <= highest; seq++ {
		if writer := g.known[seq]; writer != nil {
			earliest = max(earliest, writer.Call)
			continue
		}
		g.writers = append(g.writers, &history.Record{
			Kind: history.Publish, Subject: models.UnknownSubject + strconv.FormatUint(seq, 10), Seq: seq, Call: earliest, Return: history.Never,
		})
		extend(seq, earliest)
	}
	extend(highest, history.Never)
	return g
}

func (g *gaps) has(seq uint64) bool {
	return seq != 0 && seq < uint64(len(g.from)) && g.known[seq] == nil
}

// relax returns a problem that has an order if gaps or TTLs explain the history.
func relax(p search.Problem, g *gaps) search.Problem {
	lastRead := map[uint64]int64{}
	for _, r := range p.Records { // The first search has sorted them by their calls.
		if r.Reads() && r.Kind != history.Info {
			lastRead[r.Seq] = r.Call
		}
	}

	hindsight := *p.Limits.Hindsight
	hindsight.Expiry = map[uint64]int64{}
	relaxed := p
	relaxed.Records, relaxed.RemovedAfter = slices.Clone(g.writers), nil
	relaxed.Limits.Hindsight, relaxed.Limits.ExpiresAnyTime = &hindsight, false
	relaxed.Limits.ExpiresOutOfOrder, relaxed.Limits.StaysExpired = true, true
	relaxed.Limits.LastInOrder = !p.Limits.ExpiresOutOfOrder
	relaxed.Limits.SubjectsInOrder = !p.Limits.ExpiresOutOfOrder && !p.Limits.ExpiresAnyTime

	for _, r := range p.Records {
		if r.Stored() {
			expiry := min(expiryOf(r, p.Limits), g.from[r.Seq])
			if at, read := lastRead[r.Seq]; read {
				expiry = max(expiry, at)
			}
			hindsight.Expiry[r.Seq] = expiry
		}
		if weaker, constrains := g.weaken(*r); constrains {
			relaxed.Records = append(relaxed.Records, &weaker)
		}
	}
	return relaxed
}

// expiryOf returns the earliest time at which the message of a publish may expire, or history.Never.
func expiryOf(r *history.Record, limits models.Limits) int64 {
	switch stored := r.Call - r.ClockError; {
	case limits.ExpiresAnyTime || r.TTL != 0:
		return r.Call
	case limits.MaxAge > 0 && stored < history.Never-limits.MaxAge:
		return stored + limits.MaxAge
	default:
		return history.Never
	}
}

// weaken takes from an operation what depends on the subject or the id of a gap, and reports whether anything is left.
func (g *gaps) weaken(r history.Record) (history.Record, bool) {
	afterGap := len(g.writers) > 0 && g.writers[0].Call <= r.Return
	if afterGap {
		r.Adds = false // The gap may have added to the same counter.
	}
	switch {
	case r.Duplicate:
		return r, !g.has(r.Seq)
	case r.Outcome == history.Rejected && r.ExpectSubject.Set:
		mayMeanGap := g.has(r.Seq) || !r.Observed && afterGap
		return r, !mayMeanGap
	case g.has(r.ExpectSubject.Seq):
		r.ExpectSubject = history.Expected{}
	}
	return r, true
}

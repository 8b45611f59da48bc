package application

import (
	"slices"
	"time"

	"weir/linearizability/check"
	"weir/sim/internal/plan"
	"weir/sim/question"
)

// lossesTold is how many lost messages, and how many duplicates, of a group the timeline names.
const lossesTold = 3

// judge fills in the figures of the answer, and reports lost messages.
func (r *run) judge() {
	for _, s := range r.streams {
		s.explainRemovals()
	}
	for _, g := range r.groups {
		switch {
		case g.Writes():
			r.answer.Figures = append(r.answer.Figures, r.judgeWriters(g))
		case g.consumer != nil:
			r.answer.Figures = append(r.answer.Figures, r.judgeWorkers(g))
		default:
			figures := append(g.requestFigures(question.Answered), count(question.StaleReads, g.oldReads), rare(question.GivenUp, g.givenUp))
			r.answer.Figures = append(r.answer.Figures, figures)
		}
		r.answer.Misses = append(r.answer.Misses, r.q.Misses(g.index, r.answer.Figures[g.index])...)
		r.missOpenStall(g)
	}

	r.noteSparedLeaders()
	refused := slices.ContainsFunc(r.groups, func(g *group) bool { return g.errors > 0 })
	if r.Trace.Tally.Faults[plan.FaultNoSpace] > 0 && !refused {
		r.note("no client noticed the full disk; a log has several MB allocated ahead, so also try a larger size")
	}
}

func count(name string, n int) question.Figure { return question.Figure{Name: name, Value: int64(n)} }

func rare(name string, n int) question.Figure {
	return question.Figure{Name: name, Value: int64(n), Rare: true}
}

func span(name string, d time.Duration) question.Figure {
	return question.Figure{Name: name, Value: int64(d), Time: true}
}

func (g *group) longestStall() question.Figure {
	stall := span(question.LongestStall, g.stall)
	stall.AtLeast = g.stallCutOff
	return stall
}

func (g *group) requestFigures(successes string) []question.Figure {
	usual := time.Duration(0)
	if len(g.latencies) > 0 {
		slices.Sort(g.latencies)
		usual = g.latencies[len(g.latencies)/2]
	}
	return []question.Figure{
		{Name: successes, Value: int64(len(g.latencies)), Work: true},
		span(question.UsualLatency, usual), g.longestStall(), count(question.Errors, g.errors),
	}
}

// unwanted reports whether the stream drops every message, because nobody has an interest in it.
func (s *stream) unwanted() bool { return s.Retention == "interest" && len(s.consumers) == 0 }

// consumed reports whether the retention of the stream may have removed a message, because all consumers are done with it.
func (s *stream) consumed(m *message) bool {
	missed := func(g *group) bool { return g.consumer.needs(m) }
	return s.Retention != "limits" && len(s.consumers) > 0 && !slices.ContainsFunc(s.consumers, missed)
}

// lost reports whether an acknowledged message is gone without a reason.
func (s *stream) lost(m *message) bool {
	return !m.present && !m.limited && !s.consumed(m) && !s.unwanted()
}

func (r *run) judgeWriters(g *group) []question.Figure {
	s := g.stream
	var lost []*message
	removed, unconfirmed := 0, 0
	for _, m := range r.messages {
		if m.from.g != g {
			continue
		}
		if m.copies > 1 && g.duplicates < lossesTold {
			r.tell(m.sent, m.from.name, "sends message %d, which will be stored %d times", m.number, m.copies)
		}
		g.duplicates += max(m.copies-1, 0)
		switch {
		case m.seq == 0:
			unconfirmed += min(m.copies, 1)
		case s.lost(m):
			lost = append(lost, m)
		case !m.present && !s.consumed(m):
			removed++
		}
	}

	for _, m := range lost[:min(len(lost), lossesTold)] {
		r.tell(m.acked, m.from.name, "message %d is acknowledged with sequence %d, and will be lost", m.number, m.seq)
	}
	if len(lost) > 0 {
		r.Wrong(string(check.Lost), "%s has lost %d of the %d messages that it acknowledged to %q, first the one with sequence %d",
			s.Name, len(lost), len(g.latencies), r.q.ClientName(g.index), lost[0].seq)
	}

	removal := question.RemovedByLimit
	if s.Bucket {
		removal = question.Overwritten
	} else if s.unwanted() {
		removal = question.DroppedUnwanted
	}
	return append(g.requestFigures(question.Acknowledged), count(question.Duplicates, g.duplicates), count(question.Lost, len(lost)),
		rare(question.GivenUp, g.givenUp), rare(question.StoredDespiteError, unconfirmed), rare(removal, removed))
}

// missOpenStall reports an expected stall that the figure meets only because a client has stopped trying.
func (r *run) missOpenStall(g *group) {
	limit, expected := g.Expect[question.LongestStall]
	if !expected || !g.endedStalled || int64(g.stall) > limit {
		return
	}
	expectation := r.q.ClientName(g.index) + " expects every stall to end"
	detail := expectation + ", but its last request has failed; raise duration or retries to measure longest_stall"
	r.answer.Misses = append(r.answer.Misses, question.Miss{Expectation: expectation, Detail: detail})
}

func (r *run) judgeWorkers(g *group) []question.Figure {
	s, c := g.stream, g.consumer
	state, _ := r.World.Invariants.Consumer(r.groupOf(s), c.name)
	unfinished := r.hasWork(g)

	var lost, skipped, removed, waiting, exhausted int
	for _, m := range r.messages {
		switch {
		case m.from.g.stream != s || m.seq == 0 || !c.needs(m):
		case s.lost(m):
			lost++
		case !m.present:
			removed++
		case unfinished && (state == nil || state.Owes(m.seq)):
			waiting++
			r.noteStillWaiting(g, m)
		case state != nil && r.exhaustedByFaults(g, state.ID(), m):
			if exhausted == 0 {
				r.tellExhausted(g, state.ID(), m)
			}
			exhausted++
		default:
			skipped++
		}
	}

	name := r.q.ClientName(g.index)
	if skipped > 0 {
		r.Wrong("never-delivered", "%s holds %d acknowledged messages that %q still needs and will not receive", s.Name, skipped, name)
	}
	if unfinished {
		r.note("%s had not finished %v after the end, so its figures are incomplete", name, drainTime)
	}
	slowest := span(question.SlowestMessage, c.slowest)
	slowest.AtLeast = waiting > 0
	return []question.Figure{
		{Name: question.Received, Value: int64(len(c.jobs)), Work: true},
		slowest, g.longestStall(), count(question.Errors, g.errors),
		count(question.Duplicates, g.duplicates), count(question.Lost, lost+skipped),
		rare(question.OutOfOrder, c.overtaken), rare(question.MissedByLimit, removed), rare(question.MissedByMaxDeliver, exhausted),
		rare(question.StillWaiting, waiting),
	}
}

package verdict

import (
	"slices"
	"sort"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/historyfile"
	"weir/linearizability/witness"
	"weir/sim/internal/plan"
	"weir/sim/internal/recorder"
	"weir/sim/workload"
)

// streamHistory is what package check needs of one stream.
type streamHistory struct {
	records []history.Record
	final   *history.Final
	rules   *check.Rules
}

// Coverage says how much of a run Porcupine has searched.
type Coverage struct {
	// Linearizable, Violated and Undecided count histories.
	Linearizable, Violated, Undecided int
	// Searched counts the publishes and reads in the histories that are decided, and NotSearched the others by their reason.
	Searched    int
	NotSearched map[string]int
}

// Add adds the counts of another run.
func (c *Coverage) Add(other Coverage) {
	c.Linearizable += other.Linearizable
	c.Violated += other.Violated
	c.Undecided += other.Undecided
	c.Searched += other.Searched
	if c.NotSearched == nil {
		c.NotSearched = map[string]int{}
	}
	for reason, n := range other.NotSearched { // order-free: sums
		c.NotSearched[reason] += n
	}
}

// decide returns the findings of a history, and notes the verdict in o. An undecided history is a finding, because the run proves nothing.
func (h streamHistory) decide(o *workload.Observations) (found []Finding) {
	result := check.Decide(h.records, h.final, h.rules, check.Options{})
	if o.Verdicts == nil {
		o.Verdicts = map[string]check.Result{}
	}
	o.Verdicts[h.rules.Name] = result

	found = storedRefusals(h.records, h.rules)
	for _, v := range lossesFirst(slices.Clone(result.Violations)) {
		found = append(found, Finding{Class: string(v.Class), Detail: v.Detail, At: v.At, HTML: v.HTML})
	}
	if result.Verdict == check.Undecided && !result.NotSearched {
		found = append(found, Finding{Class: string(check.NoVerdict), Detail: sprintf("%s: %v", h.rules.Name, result)})
	}
	return found
}

// plannedHistory returns the history of a stream of the plan.
func plannedHistory(p *plan.Plan, o *workload.Observations, stream int) streamHistory {
	h := streamHistory{rules: Rules(p, stream)}
	h.rules.StoredAt, h.rules.RemovedAfter = o.StoredAt, o.RemovedAfter[h.rules.Name]
	if final := o.Finals[stream]; served(final) {
		h.final, h.rules.Unread = &final.Final, map[uint64]bool{}
		h.rules.ReadBackAt, h.rules.ReadBackBy = final.At, final.At+readBackNanos
		for _, seq := range final.Unread {
			h.rules.Unread[seq] = true
		}
	}

	clocks := plan.ClocksOf(p)
	for _, r := range o.History.Records {
		if r.Stream != h.rules.Name {
			continue
		}
		if r.Kind == history.Publish && h.rules.MaxAge != 0 {
			r.ClockError = clockError(clocks, &r, h.rules.MaxAge)
		}
		h.records = append(h.records, r)
	}
	return h
}

// clockError returns how much too early the message of a publish may expire, rounded up to milliseconds.
func clockError(clocks plan.Clocks, publish *history.Record, maxAge int64) int64 {
	const millisecond = 1_000_000
	due := publish.Call + maxAge
	return millisecond * int64(sort.Search(int(maxAge/millisecond), func(early int) bool {
		return !clocks.MayHaveExpired(publish.Return, due, due-int64(early)*millisecond-1)
	}))
}

// scenarioHistory returns the history of a stream that the recorder covers.
func scenarioHistory(p *plan.Plan, o *workload.Observations, s *recorder.Stream) streamHistory {
	limits := s.Limits
	rules := &check.Rules{
		Name: s.Name, MaxMsgs: int(limits.MaxMsgs), MaxMsgsPerSubject: int(limits.MaxMsgsPerSubject), MaxAge: limits.MaxAge, MaxBytes: limits.MaxBytes,
		Vanishes: limits.MaxAge != 0 || limits.MaxBytes != 0, Forgets: true, Complete: true, StoredAt: s.StoredAt,
	}
	// The plan does not bound the clock steps that scenarios inject.
	if wrongClocks := o.ClocksStepped || p.WrongClocks() || p.Drifts(); wrongClocks && limits.MaxAge != 0 {
		rules.MaxAge, rules.MaxBytes, rules.ExpiresOutOfOrder = 0, 0, limits.MaxMsgsPerSubject <= 1
	}
	return streamHistory{records: s.Records, rules: rules}
}

// Scenarios returns the violations in the histories of the streams that scenarios have used.
func Scenarios(p *plan.Plan, o *workload.Observations) (found []Finding) {
	if _, _, blackout := p.Forgiven(); blackout {
		return nil
	}
	for _, s := range o.Recorded {
		if len(s.Records) > 0 {
			found = append(found, scenarioHistory(p, o, s).decide(o)...)
		}
	}
	return found
}

// CoverageOf returns what Judge and Scenarios have searched in a run. It leaves out streams to which nobody has published.
func CoverageOf(p *plan.Plan, o *workload.Observations, failed bool) Coverage {
	c := Coverage{NotSearched: map[string]int{}}
	leaveOut := func(reason string, operations int) {
		if operations > 0 {
			c.NotSearched[reason] += operations
		}
	}
	count := func(name string, operations int, written bool) {
		switch result, checked := o.Verdicts[name]; {
		case result.Verdict == check.Violated:
			c.Violated++
			c.Searched += operations
		case !written:
		case !checked && failed:
			leaveOut("run failed earlier", operations)
		case !checked:
			leaveOut(recorder.DataLoss, operations)
		case result.NotSearched:
			leaveOut(recorder.OtherFeature, operations)
		case result.Verdict == check.Undecided:
			c.Undecided++
			leaveOut(string(check.Undecided), operations)
		default:
			c.Linearizable++
			c.Searched += operations
		}
	}

	for _, s := range p.Streams {
		publishes, reads := countOperations(o.History.Records, s.Name)
		count(s.Name, publishes+reads, publishes > 0)
	}
	for _, s := range o.Recorded {
		for reason, n := range s.LeftOut { // order-free: sums
			leaveOut(reason, n)
		}
		publishes, _ := countOperations(s.Records, s.Name)
		count(s.Name, s.Recorded, publishes > 0)
	}
	return c
}

func countOperations(records []history.Record, stream string) (publishes, reads int) {
	for i := range records {
		if r := &records[i]; r.Stream == stream && r.Kind == history.Publish {
			publishes++
		} else if r.Stream == stream && r.Reads() {
			reads++
		}
	}
	return publishes, reads
}

// Files returns the histories of the plan's streams, and those of scenarios that the model covers, to be saved.
func Files(p *plan.Plan, o *workload.Observations) (files []*historyfile.Stream) {
	add := func(h streamHistory) {
		file := &historyfile.Stream{Rules: *h.rules, Final: h.final}
		// A file measures the window in true time, which says nothing about servers whose clocks are wrong.
		if p.WrongClocks() || p.Drifts() {
			file.Rules.Window = 0
		}
		for _, r := range h.records {
			file.Ops = append(file.Ops, &witness.Op{Record: r})
		}
		files = append(files, file)
	}

	for i := range p.Streams {
		add(plannedHistory(p, o, i))
	}
	for _, s := range o.Recorded {
		if len(s.Records) > 0 {
			add(scenarioHistory(p, o, s))
		}
	}
	return files
}

package recording

import (
	"cmp"
	"fmt"
	"slices"

	"weir/linearizability/history"
	"weir/sim"
	"weir/sim/plan"
	"weir/sim/question"
	"weir/sim/trace"
	"weir/sim/workload"
	"weir/sim/world"
)

// builder puts a recording together when the run has ended.
type builder struct {
	*Recorder
	out     *Recording
	plan    *plan.Plan
	records []trace.Record   // by event
	clients map[int]int      // lanes, by the index of the client
	numbers map[uint64]int   // clients, by their number in the history
	next    uint64           // number of the next client after an unknown outcome
	input   int              // the event that the present step deals with
	at      int              // the lane of that event
	fault   int              // the newest beginning or end of a fault
	starts  map[uint64]int   // of the disk, by worker
	crashed map[uint64]int   // by machine
	owner   map[uint64]int   // lanes of the servers of connections
	called  map[uint64]int   // the calls of operations
	gaveUp  map[uint64]int64 // when clients stopped waiting for operations
	ended   []mark           // steps that are still to come
	gave    []mark           // work for the disk that is still to come
	work    map[int]int      // the event that gave a worker its newest work
	terms   ledTerms
}

// Run runs a plan and returns its recording beside the result. options.Watch may observe the trace, but not install a watcher.
func Run(p *plan.Plan, options sim.Options) (*Recording, *sim.Result) {
	r, other := New(), options.Watch
	options.Watch = func(w *world.World, tr *trace.Trace) {
		if other != nil {
			other(w, tr)
		}
		r.Begin(w, tr)
	}
	result := sim.Run(p, options)
	return r.Recording(result), result
}

// newBuilder begins the recording of what has run by a plan.
func (r *Recorder) newBuilder(p *plan.Plan) *builder {
	r.nameGroups()
	b := &builder{
		Recorder: r, plan: p, clients: map[int]int{}, numbers: map[uint64]int{}, input: None, fault: None,
		starts: map[uint64]int{}, crashed: map[uint64]int{}, owner: map[uint64]int{}, called: map[uint64]int{}, gaveUp: map[uint64]int64{}, work: map[int]int{},
		ended: r.steps, gave: r.submits,
		out: &Recording{Version: Version, End: r.sites[0].world.Now(), Findings: []Finding{}, Lanes: slices.Clone(r.servers), Servers: len(r.servers)},
	}
	for _, at := range r.places {
		b.records = append(b.records, at.translated())
	}
	return b
}

// innerRecordings returns the inner simulations of a run.
func (r *Recorder) innerRecordings(result *sim.Result, findings []Finding) (all []*Recording) {
	for _, inner := range r.inner {
		all = append(all, inner.innerRecording())
	}

	// A scenario reports what went wrong at its sites as soon as they have ended, before the main world has moved on.
	if wrong := result.Seen.Wrong; len(wrong) > 0 && wrong[0].Class == result.Class() {
		for i, inner := range slices.Backward(r.inner) {
			if inner.began == wrong[0].At {
				all[i].Findings = []Finding{findings[0]}
				all[i].Findings[0].At, all[i].Findings[0].Text = all[i].End, findings[0].Detail
				break
			}
		}
	}
	return all
}

// innerRecording returns the inner simulation that r has looked at.
func (r *Recorder) innerRecording() *Recording {
	b := r.newBuilder(&plan.Plan{}) // all faults of sites are injected
	out := b.out
	for _, s := range r.sites {
		out.Sites = append(out.Sites, s.name)
		b.clients[s.index] = len(out.Lanes)
		out.Lanes = append(out.Lanes, Lane{s.located("clients")})
	}
	b.markInjections()
	b.events()
	out.Faults = b.faults()
	b.travel()
	b.leafLinks()
	out.Groups, out.States, out.Logs, out.Texts = r.groups, r.states, r.logs, r.texts.list
	out.renumberTerms()
	return out
}

// Recording returns the run that has ended with a result.
func (r *Recorder) Recording(result *sim.Result) *Recording {
	p := result.Plan
	b := r.newBuilder(p)
	out := b.out
	out.Plan, out.PlanText, out.Hash, out.Count = p, string(p.Encode()), fmt.Sprintf("%016x", result.Hash), result.Events
	for i := range result.Findings {
		f := &result.Findings[i]
		out.Findings = append(out.Findings, Finding{Class: f.Class, Detail: f.Detail, At: f.At, Text: r.named(f.Detail), Meaning: meanings[f.Class]})
	}
	out.Inner = r.innerRecordings(result, out.Findings)
	b.number()
	if question.Of(p) != nil {
		b.events()
		out.Faults = b.faultsOfQuestion()
	} else {
		b.markInjections()
		b.events()
		out.Faults = b.faults()
	}
	b.travel()
	b.calls(result.Seen)
	if answer, ok := result.Seen.Answer.(*question.Answer); ok {
		b.callsOfQuestion(answer)
		out.Zero = int64(answer.Began)
		failedAtEnd := len(out.Findings) > 0 && (out.Findings[0].At == 0 || out.Findings[0].At == out.End)
		out.OpensAtFaults = failedAtEnd && answer.Figures != nil && answer.Struck > 0
	}
	if p.RunsOn && len(result.Findings) > 0 {
		out.Harm = b.harm(result)
	}
	out.Groups, out.States, out.Logs, out.Texts = r.groups, r.states, r.logs, r.texts.list
	if out.Harm == nil {
		out.Harm = b.loss(result)
	}
	out.renumberTerms()
	return out
}

// number gives the clients the numbers that they begin with: one after the other, behind the plan's clients an operator in a cluster, one for each
// single client, and the administrator.
func (b *builder) number() {
	n := b.plan.Clients + 1 + len(b.plan.Solos)
	if b.plan.Machines() > 1 {
		n++
	}
	for i := range n {
		b.numbers[uint64(i+1)] = i
	}
	b.next = uint64(n)
	for i := range b.plan.Clients {
		b.client(i)
	}

	// The clients of a user's plan connect next, in the order of the file.
	if q := question.Of(b.plan); q != nil {
		for i := range q.Clients {
			for k := range q.Clients[i].Count {
				lane := b.client(n)
				b.out.Lanes[lane].Name = q.ConnectionName(i, k)
				n++
			}
		}
	}
}

// client returns the lane of a client.
func (b *builder) client(index int) int {
	lane, known := b.clients[index]
	if !known {
		lane = len(b.out.Lanes)
		b.clients[index] = lane
		b.out.Lanes = append(b.out.Lanes, Lane{clientName(b.plan, index)})
	}
	return lane
}

// travel adds the messages.
func (b *builder) travel() {
	// Those of leaf connections were added last.
	slices.SortStableFunc(b.messages, func(m, n message) int { return cmp.Compare(m.sent, n.sent) })
	out, before := &b.out.Messages, int64(0)
	for i := range b.messages {
		m := &b.messages[i]
		from, to := m.from, m.to
		switch m.kind {
		case FromClient:
			from = b.client(from)
		case FromServer:
			to = b.client(to)
		}
		took := int64(None)
		if m.arrives != None {
			took = m.arrives - m.sent
		}
		out.From, out.To, out.Kind = append(out.From, from), append(out.To, to), append(out.Kind, int(m.kind))
		out.Sent, out.Took = append(out.Sent, m.sent-before), append(out.Took, took)
		out.Cause, out.Effect = append(out.Cause, m.cause), append(out.Effect, m.effect)
		out.Group, out.Term, out.Text = append(out.Group, m.group), append(out.Term, m.term), append(out.Text, m.text)
		before = m.sent
	}
}

// calls adds what the clients asked for.
func (b *builder) calls(seen *workload.Observations) {
	out := &b.out.Calls
	for i := range seen.History.Records {
		r := &seen.History.Records[i]
		out.Lane = append(out.Lane, b.client(b.numbers[uint64(r.Client)]))
		out.Call, out.Return = append(out.Call, r.Call), append(out.Return, b.end(r))
		out.Outcome, out.Text = append(out.Outcome, int(r.Outcome)), append(out.Text, b.texts.add(callText(r)))
	}
	for _, d := range seen.Deliveries {
		out.Lane = append(out.Lane, b.client(d.Client))
		out.Call, out.Return = append(out.Call, d.Asked), append(out.Return, d.At)
		out.Outcome = append(out.Outcome, int(history.OK))
		out.Text = append(out.Text, b.texts.addf("fetch: message %d, delivery %d", d.StreamSeq, d.Count))
	}
}

// callsOfQuestion adds what the clients of a user's plan asked for.
func (b *builder) callsOfQuestion(a *question.Answer) {
	out := &b.out.Calls
	for _, c := range a.Calls {
		outcome := history.OK
		if c.Failed {
			outcome = history.Unknown
		}
		out.Lane = append(out.Lane, slices.Index(b.out.Lanes, Lane{c.Client}))
		out.Call, out.Return = append(out.Call, int64(a.Began+c.From)), append(out.Return, int64(a.Began+c.To))
		out.Outcome, out.Text = append(out.Outcome, int(outcome)), append(out.Text, b.texts.add(c.What))
	}
}

// end returns when a client had its answer or stopped waiting for it, or None.
func (b *builder) end(r *history.Record) int64 {
	if r.Outcome != history.Unknown {
		return r.Return
	}
	if at, known := b.gaveUp[r.ID]; known {
		return at
	}
	return None
}

// callText says what a client asked for and was told.
func callText(r *history.Record) string {
	where := r.Subject
	if where == "" {
		where = r.Stream
	}
	text := fmt.Sprintf("%s %s", r.Kind, where)
	switch {
	case r.Outcome == history.Unknown:
		return text + ": no answer"
	case r.Outcome == history.Rejected:
		return fmt.Sprintf("%s: refused with code %d", text, r.Code)
	case r.Kind == history.Publish && r.Duplicate:
		return fmt.Sprintf("%s: stored before as message %d", text, r.Seq)
	case r.Kind == history.Publish:
		return fmt.Sprintf("%s: stored as message %d", text, r.Seq)
	case r.Kind == history.Info:
		return fmt.Sprintf("%s: %d messages, the last is %d", text, r.Messages, r.Seq)
	case r.Seq != 0:
		return fmt.Sprintf("%s: message %d", text, r.Seq)
	case r.Reads():
		return text + ": no message"
	}
	return text + ": done"
}

// life is which machine and which of its incarnations a record is about.
func life(r *trace.Record) (machine, incarnation uint64) { return r.A >> 32, r.A & (1<<32 - 1) }

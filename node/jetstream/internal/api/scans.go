package api

import (
	"math"
	"slices"
	"strconv"

	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/model/subject"
	"weir/node/jetstream/internal/api/msgget"
)

// Some requests have to visit the subjects of a stream, of which there can be millions. They do so in slices, one for each turn of their
// account. A scan holds memory and follows the changes of its stream, so an account runs one at a time.

const (
	// scanBudget is the number of subjects in a slice.
	scanBudget = stream.SliceDefault
	// fillBudget is the slice of a scan that encodes nothing. It takes about as long.
	fillBudget = 3 * scanBudget
	// fewSubjects is the number of subjects up to which a command needs no preparation.
	fewSubjects = 1024
	// subjectsBytesMax is the size after which a page of subjects ends early.
	subjectsBytesMax = 16 << 20
)

// scanner is the work of one such request.
type scanner interface {
	// step does one slice. It reports true when the scanner has answered the request or passed it on.
	step() (done bool)
	// abandon releases what an unfinished scanner holds.
	abandon()
}

// scan runs s after the earlier scans of the account, or refuses the request.
func (c *call) scan(s scanner) {
	run := &scanRun{s, c}
	if !c.api.scans.Enter(c.account, c.bytes, run.start) {
		c.overloaded()
	}
}

// scanRun is a scanner that has passed the gate of its account, or waits there.
type scanRun struct {
	scanner
	call *call
}

func (r *scanRun) start() {
	if r.call.backend.Turn(r.call.account) {
		r.slice()
	} else {
		r.schedule()
	}
}

func (r *scanRun) slice() {
	c := r.call
	if r.step() {
		c.api.scans.Leave(c.account)
		return
	}
	c.backend.Charge(c.account, cost.Slice)
	r.schedule()
}

// schedule asks for the next turn. If the account has too much waiting, the scan fails.
func (r *scanRun) schedule() {
	c := r.call
	if !c.backend.Later(c.account, 0, r.slice) {
		r.abandon()
		c.overloaded()
		c.api.scans.Leave(c.account)
	}
}

// subjectsInfo answers STREAM.INFO with a subjects filter. The state and the counts in the answer are those of its first step.
type subjectsInfo struct {
	call    *call
	entry   *meta.Stream
	stream  Stream
	request *jsapi.StreamInfoRequest
	// hidden has the patterns of the subjects to leave out.
	hidden []string

	response jsapi.StreamInfoResponse
	census   *stream.Census
	members  []byte // of the JSON object of subjects, each followed by a comma
	listed   int
}

func (s *subjectsInfo) abandon() {
	if s.census != nil {
		s.census.Close()
	}
}

func (s *subjectsInfo) step() (done bool) {
	c := s.call
	if s.census != nil && !c.wanted() {
		s.abandon()
		return true
	}
	before := s.listed
	if !c.api.guarded(c.subject, func() { done = s.count() }) {
		s.abandon()
		c.refuse(defect())
		return true
	}
	if !done {
		return false
	}
	c.backend.Charge(c.account, cost.Response+cost.Of(s.listed-before+len(s.response.State.Deleted)+len(s.response.Config.Subjects), cost.Visit))
	if total := s.census.Total(); total > 0 {
		s.response.Page = jsapi.Page{Total: total, Offset: max(s.request.Offset, 0), Limit: jsapi.SubjectsPageMax}
	}
	if len(s.census.Page) > 0 {
		s.response.Limit = s.listed
	}
	if s.listed == 0 {
		c.respond(s.response)
		return true
	}
	s.members[len(s.members)-1] = '}'
	c.respondWith(s.response, `"num_subjects":`+strconv.Itoa(s.response.State.NumSubjects), s.members)
	return true
}

// count counts and encodes one slice, and reports whether that was the last.
func (s *subjectsInfo) count() (done bool) {
	if s.census == nil {
		s.response = s.call.streamInfoResponse(s.entry, s.stream, s.request)
		s.census = s.stream.BeginCensus(s.request.SubjectsFilter, max(s.request.Offset, 0), jsapi.SubjectsPageMax)
		s.census.LeaveOut(s.hidden)
		s.members = []byte(`,"subjects":{`)
	}
	done = s.census.Step(msgget.ScaledBudget(s.stream, scanBudget))
	end := min(len(s.members)+8*turnBytes, subjectsBytesMax)
	for ; len(s.census.Page) > 0 && len(s.members) < end; s.listed++ {
		s.members = append(jsapi.SubjectCounts(s.census.Page[:1]).AppendMembers(s.members), ',')
		s.census.Page = s.census.Page[1:]
	}
	return done && (len(s.census.Page) == 0 || len(s.members) >= subjectsBytesMax)
}

// needsPreparation reports whether the filters of a new consumer are to be indexed in slices before it is proposed.
func needsPreparation(config *jsapi.ConsumerConfig, state jsapi.StreamState) bool {
	if state.NumSubjects > fewSubjects && scansSubjects(config) {
		return true
	}
	// The entry of another consumer waits while many messages on few subjects are indexed. An ordered one has no entry.
	return config.Ordered() && state.Msgs > fillBudget && (scansSubjects(config) || len(config.Filters()) > 1)
}

// scansSubjects reports whether creating a consumer may visit many subjects of its stream.
func scansSubjects(config *jsapi.ConsumerConfig) bool {
	filters, _ := jsapi.SplitSelection(config.Selection())
	return slices.ContainsFunc(filters, subject.HasWildcard[string]) || len(filters) == 0 && config.DeliverPolicy == jsapi.DeliverLastPerSubject
}

// preparation indexes the messages that the filters of a consumer or a purge select, and then proposes the command.
type preparation struct {
	call     *call
	stream   Stream
	consumer *jsapi.ConsumerConfig // nil for a purge
	filter   string                // of a purge
	// propose must call ended once the index is no longer needed.
	propose func(ended func())

	fill    func(budget int) bool
	release func()
}

func (p *preparation) abandon() {
	if p.release != nil {
		p.release()
	}
}

func (p *preparation) step() (done bool) {
	c := p.call
	switch {
	case p.fill != nil:
	case p.consumer != nil:
		p.fill, p.release = p.stream.Preparer().PrepareConsumer(c.consumer, p.consumer)
	default:
		p.fill, p.release = p.stream.Preparer().PrepareFilters([]string{p.filter})
	}
	if !p.fill(fillBudget) {
		return false
	}
	// The charge keeps a burst of such requests from being applied in one step.
	c.backend.Charge(c.account, cost.Of(fewSubjects, cost.Visit))
	p.propose(p.release)
	return true
}

// checking checks a long list of subjects or filters, a slice in each step, and then continues its request.
type checking struct {
	call   *call
	checks []func(budget int) (done bool)
	then   func()
}

// check calls then once the checks are complete: at once if the request is small, or if its list does not fit the bounds
// and will be refused unread.
func (c *call) check(fits bool, then func(), checks ...func(budget int) (done bool)) {
	if fits && c.bytes >= largeBytes {
		c.scan(&checking{c, checks, then})
		return
	}
	for _, step := range checks {
		step(math.MaxInt)
	}
	then()
}

func (k *checking) abandon() {}

func (k *checking) step() (done bool) {
	k.call.backend.Charge(k.call.account, cost.Of(k.call.bytes, cost.CheckByte))
	done = len(k.checks) == 0
	if done {
		k.then()
	} else if k.checks[0](scanBudget) {
		k.checks = k.checks[1:]
	}
	return done
}

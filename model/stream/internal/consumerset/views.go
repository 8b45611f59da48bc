package consumerset

import (
	"maps"
	"math"
	"slices"
	"strings"

	"weir/model/cost"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/index"
	"weir/model/subject"
	"weir/spec/assert"
)

// View is the set of messages that a list of subject filters selects. Consumers with equal filters share one. It makes finding and
// counting matches exact and logarithmic, whatever else the stream holds.
//
// A view follows new messages, and searches the history only as far back as it is asked. How far that is differs between replicas, and
// changes no result.
type View struct {
	views *Views
	index *index.Index
	key   string
	// selection is as in jsapi.ConsumerConfig. The view has the messages that match filters and not hidden, which is nil in most views.
	selection, filters []string
	hidden             *subject.Patterns
	kind               viewKind
	// own holds the sequences if kind is ownSet.
	own seqset.Set
	// unrouted are the last filters of a wide view, which Fill has yet to add to Views.routes. The search begins after that.
	unrouted []string
	// own has every match from indexedFrom on, and perhaps earlier ones. Fill lowers that to wantedFrom.
	indexedFrom, wantedFrom uint64
	// unscanned is the rest of the search that lowers it to scanFrom, or nil.
	unscanned *index.Selection
	scanFrom  uint64
	// finished has the finished jobs of the view from finishedFrom on, and perhaps earlier ones. It is nil until a worker has needed it.
	finished     *seqset.Set
	finishedFrom uint64
	// lasts is a search that StepLasts has begun, or nil. It is valid while the index has the digest lastsState.
	lasts      *index.Lasts
	lastsState uint64
	// users is the reference count. members are the consumers among the users, sorted by ID.
	users   int
	members []*member
	// locals are the local consumers among the users, and selecting those of them that may still have messages that last_per_subject
	// selected. Both are sorted by ID. touched is set while their counts are out of date.
	locals, selecting []*member
	touched           bool
	// listing are those of locals that have an active Listing, sorted by ID.
	listing []*member
	// asked is the position in members at which the last call of owes stopped.
	asked int
	// slowest remembers the lowest cursor of the members.
	slowest slowest
	mark    uint64 // value of Views.marks when route last returned the view
	// counting is set if the view is in batch.counting. uncounted is the number of new messages of which its members do not know yet.
	counting  bool
	uncounted uint64
}

//go:generate go tool stringer -type=viewKind,lag -output=enum_string.go

// viewKind says where the sequences of a view are kept.
type viewKind uint8

const (
	wholeStream viewKind = iota // the filters select everything: the index's live set
	oneSubject                  // there is one literal filter: the index's set for that subject
	ownSet                      // otherwise: View.own
)

// Key returns the view's selection, separated by spaces.
func (v *View) Key() string { return v.key }

// hides reports whether the view leaves out a subject, even if a filter matches it.
func (v *View) hides(text []byte) bool { return v.hidden != nil && v.hidden.Matches(text) }

// Seqs is a read-only set of sequences; see seqset.Set.
type Seqs interface {
	Len() uint64
	Contains(seq uint64) bool
	Next(from uint64) (seq uint64, ok bool)
	Last() (seq uint64, ok bool)
	CountRange(first, last uint64) uint64
	Clone() seqset.Set
}

// Seqs returns all messages of the view. The set is valid until the index changes.
func (v *View) Seqs() Seqs { return v.From(0) }

// From is like Seqs, but the set may lack messages before seq. It searches at once for what has not been prepared.
func (v *View) From(seq uint64) Seqs {
	if seq < v.indexedFrom {
		v.want(min(seq, v.widened(2))) // a caller that walks backwards must not cause a search at each step
		v.Fill(math.MaxInt)
	}

	switch v.kind {
	case wholeStream:
		return v.index.Live()
	case ownSet:
		return &v.own
	case oneSubject:
		if id := v.index.Subjects.Find([]byte(v.filters[0])); id != index.NoSubject {
			return v.index.Subjects.Seqs(id)
		}
		return &v.own // empty
	default:
		assert.Unreachable("kind of a view", uint64(v.kind))
		return nil
	}
}

// Fill visits about budget subjects and reports whether the view has what is wanted. Messages that are stored or removed between two calls reach
// the view as they reach a complete one.
func (v *View) Fill(budget int) (done bool) {
	if len(v.unrouted) > 0 && !v.addRoutes(&budget) {
		return false
	}
	for v.beginSearch() {
		if !v.unscanned.Step(budget) {
			return false
		}
		v.endSearch()
	}
	return true
}

// want makes Fill index the messages from seq on.
func (v *View) want(seq uint64) { v.wantedFrom = min(v.wantedFrom, seq) }

// beginSearch reports whether wanted messages are missing. unscanned then searches for them.
func (v *View) beginSearch() bool {
	if v.unscanned == nil && v.wantedFrom < v.indexedFrom {
		v.unscanned, v.scanFrom = v.index.NewRangeSelection(v.filters, v.wantedFrom, v.indexedFrom-1, &v.own), v.wantedFrom
		v.unscanned.Except = v.hidden
	}
	return v.unscanned != nil
}

func (v *View) endSearch() { v.unscanned, v.indexedFrom = nil, v.scanFrom }

// widened returns where the indexed range would begin if it were factor times as long.
func (v *View) widened(factor uint64) uint64 {
	end := max(v.index.Last()+1, v.indexedFrom)
	length := max(end-v.indexedFrom, 1)
	if length > end/factor {
		return 0
	}
	return end - length*factor
}

// fillToLast is like Fill, and goes back until the view has its last message. It may need several calls with any budget.
func (v *View) fillToLast(budget int) (done bool) {
	if !v.hasLast() && v.Fill(budget) && !v.hasLast() {
		v.want(v.widened(16))
	}
	return v.hasLast()
}

func (v *View) hasLast() bool {
	last, _ := v.own.Last()
	return last >= v.indexedFrom
}

// wide reports whether the view has so many filters that its routes are added and removed in slices.
func (v *View) wide() bool { return len(v.filters) > 1 && subject.Cost(v.filters...) > v.index.Slice/2 }

// addRoutes does one slice of routing subjects to a wide view, and reports whether budget is left for the search.
func (v *View) addRoutes(budget *int) (done bool) {
	// Retired routes go first, so that they cannot pile up on a replica that never calls Reclaim.
	if v.views.reclaim(budget); *budget <= 0 {
		return false
	}
	for _, filter := range subject.Take(&v.unrouted, budget) {
		v.views.routes.Insert(filter, v)
	}
	if len(v.unrouted) > 0 {
		return false
	}
	v.indexedFrom = v.index.Last() + 1
	*budget -= len(v.filters)
	return *budget > 0
}

// StepLasts does one slice of selecting the last message of each subject of a complete view, for a consumer that is about to be created.
func (v *View) StepLasts(budget int) (done bool) { return v.findLasts().Step(budget) }

// DropLasts discards the work of StepLasts.
func (v *View) DropLasts() { v.lasts = nil }

func (v *View) findLasts() *index.Lasts {
	if state := v.index.Digest(0); v.lasts == nil || v.lastsState != state {
		selected, _ := v.Seqs().(*seqset.Set) // nil for one subject
		v.lasts, v.lastsState = v.index.NewLasts(v.filters, selected), state
		v.lasts.Except = v.hidden
	}
	return v.lasts
}

// Retain adds a reference to the view. It must be paired with Views.Release.
func (v *View) Retain() { v.users++ }

func (v *View) join(m *member) {
	at, found := slices.BinarySearchFunc(v.members, m, (*member).compare)
	assert.True(!found, "consumer joins a view once", m.id)
	v.members = slices.Insert(v.members, at, m)
	v.slowest = slowest{}
}

func (v *View) leave(m *member) {
	at, found := slices.BinarySearchFunc(v.members, m, (*member).compare)
	assert.True(found, "leaving consumer is a member", m.id)
	v.members = slices.Delete(v.members, at, at+1)
	if v.slowest.members > 0 && v.slowest.cursor == m.state.Cursor() {
		v.slowest.members--
	}
}

// owes reports whether a consumer of the view owes one of its messages. The search resumes where the previous one stopped, so that
// while consumers acknowledge a message in turn, each is asked about once.
func (v *View) owes(seq uint64) bool {
	for range v.members {
		if v.asked >= len(v.members) {
			v.asked = 0
		}
		if v.members[v.asked].owes(seq) {
			return true
		}
		v.asked++
	}
	return false
}

// Views holds the views of a stream that are in use.
type Views struct {
	index *index.Index
	byKey map[string]*View
	// whole holds the views of kind wholeStream, oldest first.
	whole []*View
	// routes maps subjects to all other views. A view appears once for each matching filter.
	routes *subject.Sublist[*View]
	// retired holds the routes of wide views that were dropped, until Reclaim removes them.
	retired []retiredRoutes
	// routed caches the result of route for routedText, and is valid while routes has routedVersion.
	routed        []*View
	routedText    string
	routedVersion uint64
	scratch       []byte
	marks         uint64 // counts lookups in routes, to drop duplicates from a result
	// modifications counts the calls of Set.modify.
	modifications uint64
	// load is the work for the views and their consumers since the last Set.ResetLoad.
	load cost.Work
	// LoadingMattered is set once LowestCursor has had a result that it may not have on a replica whose views are older.
	LoadingMattered bool
}

// retiredRoutes are the filters for which a view without users is still in Views.routes.
type retiredRoutes struct {
	view    *View
	filters []string
}

func newViews(x *index.Index) Views {
	return Views{index: x, byKey: make(map[string]*View), routes: subject.NewSublist[*View]()}
}

// Acquire returns the view of the filters, which may be a consumer's Selection, and must be paired with Release. Building a new view takes
// time proportional to the number of messages that it selects.
func (vs *Views) Acquire(filters []string) *View {
	v := vs.Prepare(filters)
	v.Fill(math.MaxInt)
	return v
}

// Prepare is like Acquire, but the view must not be read. The caller fills it in steps, so that a later Acquire finds it complete. A view
// without consumers has no effect on the replicated state, so one replica can prepare it on its own.
func (vs *Views) Prepare(filters []string) *View {
	return vs.prepareFrom(filters, 0)
}

// follow is like Acquire, but leaves the search of the history to View.From.
func (vs *Views) follow(filters []string) *View {
	v := vs.prepareFrom(filters, math.MaxUint64)
	if len(v.unrouted) > 0 {
		v.addRoutes(new(math.MaxInt))
	}
	return v
}

// prepareFrom is Prepare for the messages from seq on.
func (vs *Views) prepareFrom(filters []string, seq uint64) *View {
	key := strings.Join(filters, " ")
	v := vs.byKey[key]
	if v == nil {
		v = &View{views: vs, index: vs.index, key: key, selection: filters, wantedFrom: seq}
		var hidden []string
		if v.filters, hidden = jsapi.SplitSelection(filters); len(hidden) > 0 {
			v.hidden = subject.NewPatterns(hidden)
		}
		vs.build(v)
		vs.byKey[key] = v
	}
	v.want(seq)
	v.users++
	return v
}

// fillAll completes all views, which were prepared after the last change of the index. That is faster than one by one.
func (vs *Views) fillAll() {
	var selections []*index.Selection
	for _, key := range slices.Sorted(maps.Keys(vs.byKey)) {
		v := vs.byKey[key]
		if len(v.unrouted) > 0 {
			v.addRoutes(new(math.MaxInt))
		}
		if v.beginSearch() {
			selections = append(selections, v.unscanned)
			v.endSearch()
		}
	}
	vs.index.Complete(selections)
}

// Indexed returns the read-only set of the messages that a filter selects, or nil if no complete view has it.
func (vs *Views) Indexed(filter string) Seqs {
	if v := vs.byKey[filter]; v != nil && len(v.filters) == 1 && v.indexedFrom <= vs.index.First() {
		return v.Seqs()
	}
	return nil
}

// Release drops a reference to a view.
func (vs *Views) Release(v *View) {
	assert.True(v.users > 0, "released view has users", uint64(v.users))
	v.users--
	if v.users > 0 {
		return
	}
	assert.True(len(v.members) == 0, "view without users has no members", uint64(len(v.members)))
	vs.drop(v)
	delete(vs.byKey, v.key)
}

// Observe must be called for each new subject before the views are used for it.
func (vs *Views) Observe(text []byte) {
	if vs.index.Scope.Observe(text) {
		vs.recheck(vs.index.Subjects.Last(text))
	}
}

// Owed reports whether any consumer has yet to deliver or ack the message at seq, whose subject is text.
func (vs *Views) Owed(seq uint64, text string) bool {
	owes := func(v *View) bool {
		vs.load += cost.View
		return v.owes(seq)
	}
	return slices.ContainsFunc(vs.whole, owes) || slices.ContainsFunc(vs.route(text), owes)
}

// LowestCursor returns the lowest cursor among the consumers of v and those that select every subject. The messages of v from there on
// are certainly owed. Without such consumers it returns the sequence after the last. The caller has no use for cursors
// below floor, so the first that is at most floor may stand for the lowest.
func (vs *Views) LowestCursor(v *View, floor uint64, version rules.Version) uint64 {
	lowest := vs.index.Last() + 1
	byFilters := lowest
	if !version.Has(rules.SweepGoesByFilters) {
		floor = 0 // LoadingMattered needs both minimums
	}
	for _, other := range append([]*View{v}, vs.whole...) {
		// Whether another view is of kind wholeStream depends on when it was built, unless its filters alone say so.
		if other != v && !selectsEverySubject(other.filters) && version.Has(rules.SweepGoesByFilters) {
			continue
		}
		cursor := other.lowestCursor(floor)
		lowest = min(lowest, cursor)
		if other == v || selectsEverySubject(other.filters) {
			byFilters = min(byFilters, cursor)
		}
	}

	vs.LoadingMattered = vs.LoadingMattered || lowest != byFilters && !version.Has(rules.SweepGoesByFilters)
	return lowest
}

func selectsEverySubject(filters []string) bool {
	return len(filters) == 0 || slices.Contains(filters, ">")
}

// Intern returns a subject as a string, without allocating if the subject is known.
func (vs *Views) Intern(text []byte) string {
	if routed := vs.routedText; routed == string(text) {
		return routed
	}
	if id := vs.index.Subjects.Find(text); id != index.NoSubject {
		return vs.index.Subjects.Text(id)
	}
	return string(text)
}

// build chooses the kind of a view and, unless it is wide, routes new messages to it.
func (vs *Views) build(v *View) {
	v.kind = vs.kindOf(v)
	if v.kind == wholeStream {
		vs.whole = append(vs.whole, v)
		return
	}
	if v.wide() {
		v.unrouted, v.indexedFrom = v.filters, math.MaxUint64
		return
	}
	for _, filter := range v.filters {
		vs.routes.Insert(filter, v)
	}
	if v.kind == ownSet {
		v.indexedFrom = v.index.Last() + 1
	}
}

// drop undoes build.
func (vs *Views) drop(v *View) {
	if v.kind == wholeStream {
		vs.whole = slices.Delete(vs.whole, slices.Index(vs.whole, v), slices.Index(vs.whole, v)+1)
		return
	}
	if v.wide() {
		vs.retired = append(vs.retired, retiredRoutes{v, v.filters[:len(v.filters)-len(v.unrouted)]})
		vs.routedText = "" // the cached result may have the view
	} else {
		vs.removeRoutes(v, v.filters)
	}
	v.own.Clear()
}

func (vs *Views) removeRoutes(v *View, filters []string) {
	for _, filter := range filters {
		removed := vs.routes.Remove(filter, v)
		assert.True(removed, "route of a view exists")
	}
}

// Reclaimable reports whether Reclaim has work.
func (vs *Views) Reclaimable() bool { return len(vs.retired) > 0 }

// Reclaim does one slice of removing the routes of dropped views.
func (vs *Views) Reclaim(budget int) { vs.reclaim(&budget) }

func (vs *Views) reclaim(budget *int) {
	for *budget > 0 && len(vs.retired) > 0 {
		r := &vs.retired[0]
		if vs.removeRoutes(r.view, subject.Take(&r.filters, budget)); len(r.filters) == 0 {
			vs.retired = slices.Delete(vs.retired, 0, 1)
		}
	}
}

func (vs *Views) kindOf(v *View) viewKind {
	filters := v.filters
	if v.hidden != nil {
		return ownSet
	}
	if selectsEverySubject(filters) || len(filters) == 1 && vs.index.Scope.SelectsAll(filters[0]) {
		return wholeStream
	}
	if len(filters) == 1 && !subject.HasWildcard(filters[0]) {
		return oneSubject
	}
	return ownSet
}

// recheck rebuilds the views that no longer select the whole stream. They have selected every message so far, so no search is needed.
// newest is a message of which the views have not been notified yet, or 0.
func (vs *Views) recheck(newest uint64) {
	for _, v := range slices.Clone(vs.whole) {
		if vs.kindOf(v) != wholeStream {
			vs.drop(v)
			vs.build(v)
			if v.kind == ownSet {
				v.own, v.indexedFrom = vs.index.Live().Clone(), 0
				v.own.Remove(newest)
			}
		}
	}
}

// route returns the views that select a subject, except those of kind wholeStream. The result is valid until the next call.
func (vs *Views) route(text string) []*View {
	if vs.routes.Len() == 0 {
		return nil
	}
	if vs.routedVersion == vs.routes.Version() && vs.routedText == text {
		return vs.routed
	}
	vs.scratch = append(vs.scratch[:0], text...)
	matched := vs.routes.Match(vs.scratch, vs.routed[:0])
	unique := matched[:0]
	vs.marks++
	for _, v := range matched {
		if v.users == 0 {
			continue // retired
		}
		if v.mark != vs.marks && !v.hides(vs.scratch) {
			v.mark = vs.marks
			unique = append(unique, v)
		}
	}
	vs.routed, vs.routedText, vs.routedVersion = unique, text, vs.routes.Version()
	return unique
}

// wasRouted reports whether the last call of route returned v.
func (vs *Views) wasRouted(v *View) bool { return v.mark == vs.marks }

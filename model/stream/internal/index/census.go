package index

import (
	"math"
	"slices"

	"weir/model/heap"
	"weir/model/jsapi"
	"weir/model/subject"
)

// Census counts the messages of the subjects that match a filter, in steps. Its result is exact for the moment at which it began, however
// the index changes between the steps: before a subject that it has not reached changes, the index hands it the old count.
type Census struct {
	// Page receives the requested subjects in byte order. The caller may remove the elements that it has used.
	Page []jsapi.SubjectCount

	index         *Index // nil once the census has ended
	filter        string
	except        *subject.Patterns // nil unless LeaveOut has set it
	offset, limit int
	matches       int // so far
	known         int // number of all matches, if it is known without counting; otherwise 0
	scan          *subject.Scan
	reached       string // last subject that the scan has visited
	// before holds the old counts of changed subjects after reached. changed orders these subjects.
	before  map[string]uint64
	changed heap.Heap[orderedText]
}

type orderedText string

func (t orderedText) Before(o orderedText) bool { return t < o }

// BeginCensus starts a census for at most limit subjects after the first offset matches of a valid filter. The caller must step it until it
// is complete, or close it.
func (x *Index) BeginCensus(filter string, offset, limit int) *Census {
	c := &Census{index: x, filter: filter, offset: offset, limit: limit, scan: subject.NewScan([]string{filter}), before: map[string]uint64{}}
	if x.Scope.SelectsAll(filter) {
		c.known = x.Subjects.Len()
	}
	x.censuses = append(x.censuses, c)
	return c
}

// LeaveOut has the census skip the subjects that match one of some patterns. It must be called before the index changes or a step is done.
func (c *Census) LeaveOut(patterns []string) {
	if len(patterns) > 0 {
		c.except, c.known = subject.NewPatterns(patterns), 0
	}
}

// Total returns the number of matching subjects of a complete census.
func (c *Census) Total() int { return max(c.known, c.matches) }

// Step visits about budget subjects and reports whether the census is complete.
func (c *Census) Step(budget int) (done bool) {
	if c.index == nil {
		return true
	}
	done = c.index.Subjects.Step(c.scan, &budget, func(text string, seqs *Messages) bool {
		c.reached = text
		_, changed := c.before[text]
		for c.changed.Len() > 0 && string(c.changed.Top()) <= text {
			c.countChanged()
		}
		if !changed {
			c.count(text, seqs.Len())
		}
		return !c.enough()
	})
	if !done && !c.enough() {
		return false
	}
	for c.changed.Len() > 0 {
		c.countChanged()
	}
	c.Close()
	return true
}

// Close ends the census, if it has not ended yet.
func (c *Census) Close() {
	if x := c.index; x != nil {
		x.censuses, c.index = slices.DeleteFunc(x.censuses, func(o *Census) bool { return o == c }), nil
	}
}

// enough reports whether the page is full and the total needs no counting.
func (c *Census) enough() bool { return c.known > 0 && c.matches-c.offset >= c.limit }

func (c *Census) countChanged() {
	text := string(c.changed.Pop())
	if msgs := c.before[text]; msgs > 0 {
		c.count(text, msgs)
	}
	delete(c.before, text)
}

func (c *Census) count(text string, msgs uint64) {
	if excepts(c.except, text) {
		return
	}
	if c.matches >= c.offset && c.matches-c.offset < c.limit {
		c.Page = append(c.Page, jsapi.SubjectCount{Subject: text, Msgs: msgs})
	}
	c.matches++
}

// censusChangesMax bounds the old counts that a census holds. Beyond it the census is completed at once.
const censusChangesMax = 1 << 18

// preserve must be called before the messages of a subject change.
func (x *Index) preserve(row *subjectRow) {
	for _, c := range slices.Backward(x.censuses) {
		if _, saved := c.before[row.text]; saved || row.text <= c.reached || !subject.Matches(row.text, c.filter) {
			continue
		}
		c.before[row.text] = row.seqs.Len()
		if c.changed.Push(orderedText(row.text)); len(c.before) > censusChangesMax {
			c.Step(math.MaxInt)
		}
	}
}

// StepCensuses does one slice of the censuses in progress and reports whether none is left. Clear and RemoveAll would complete them at once.
func (x *Index) StepCensuses(budget int) (done bool) {
	if len(x.censuses) > 0 {
		x.censuses[0].Step(budget)
	}
	return len(x.censuses) == 0
}

// completeCensuses must be called before many subjects change at once.
func (x *Index) completeCensuses() {
	for len(x.censuses) > 0 {
		x.censuses[0].Step(math.MaxInt)
	}
}

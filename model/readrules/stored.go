package readrules

import (
	"slices"

	"weir/model/subject"
)

// A stream can hold subjects that its configuration does not show: those that it used to capture, those of an origin that is elsewhere or
// has been deleted, and those of the deliveries that it captures. So the rules are also compared with the subjects that are really stored.
//
// There can be millions of those, and a search that gave up could only guess. So a search runs to its end, in slices, while the request
// waits. After that it looks only at the messages that have arrived since.

// Stored has the subjects of the messages in a stream, as query.Reader documents them.
type Stored interface {
	HoldsOnly(subjects []string) bool
	ScanSubjects(scan *subject.Scan, budget *int, visit func(text string) bool) (done bool)
	SubjectFrom(from string) string
	SubjectAfter(seq uint64) (text string, at uint64)
	Behind(seq uint64) uint64
}

// Survey finds out which rules of a Scope the stored subjects of its stream call for.
type Survey struct {
	scope *Scope
	// Each search looks for one stored subject: one that an entry denies, that an allowed entry mentions, that no entry allows, and a
	// key that a generic entry hides.
	denied, mentioned, unlisted, hidden search
	// lacking looks for a stored subject for which the allow list of a client lacks an entry.
	lacking search
	// listed is the result of Listed.
	listed *Rules
}

// Survey returns a survey that has yet to look at the stream.
func (c *Scope) Survey() *Survey {
	// entries returns the search for a subject that the named entries match, or, unless it is a key, the generic ones.
	entries := func(named, generic patterns) search {
		if c.onlyKeys {
			generic = nil // a scan for them would read all keys in vain
		}
		wanted := func(text string) bool { return matches(named, text) || !isKey(text) && matches(generic, text) }
		return search{wanted: wanted, among: union(named, generic)}
	}

	v := &Survey{scope: c, denied: entries(c.closingDeny, c.genericDeny), mentioned: entries(c.mentioning, c.genericAllow)}
	v.unlisted = search{wanted: func(text string) bool { return !matches(c.rules.allow, text) }, among: everything, skips: c.rules.allow}
	v.hidden = search{wanted: func(text string) bool { return matches(c.hiding.deny, text) }, among: c.hiding.deny}
	lacks := func(text string) bool { return Lacks(c.listed, text) }
	switch {
	case c.listedRules == nil:
	case c.listed.listing.ordinary:
		v.lacking = search{wanted: lacks, among: everything, skips: c.listedRules.allow}
	default: // a copy of a stream elsewhere can hold the keys of any bucket
		v.lacking = search{wanted: lacks, among: c.listed.partialBuckets()}
	}
	return v
}

// Listed returns the rules to which the allow list of a client holds it, or nil, after a Step that was done. They apply in addition to the
// result of that step.
func (v *Survey) Listed() *Rules { return v.listed }

// Scope returns the scope that the survey is about.
func (v *Survey) Scope() *Scope { return v.scope }

// Step continues the survey, and returns how many subjects it has examined: a few times budget at most. If done is set, rules are those that
// restrict the stream in its present state, or nil if the user may read all of it. Otherwise the caller must try again, with a budget that
// exceeds the number of messages that have been stored meanwhile.
//
// All steps must read one stream, which has not used a sequence twice.
func (v *Survey) Step(stored Stored, budget int) (rules *Rules, examined int, done bool) {
	c := v.scope
	done = true
	finds := func(s *search) bool {
		if !done {
			return false
		}
		left := budget
		done = s.step(stored, &left)
		examined += budget - left
		return s.state == found
	}

	// If the stream holds only what its configuration shows, the scope has seen everything that could restrict it.
	asConfigured := c.captured != nil && stored.HoldsOnly(c.captured)
	if v.listed = c.Listed(); v.listed == nil && !asConfigured && finds(&v.lacking) {
		v.listed = c.listedRules.naming(v.lacking.witness)
	}

	// If the entries mention and allow all that the configuration shows, they are taken to allow the stream's former subjects too.
	allowListMayBind := !c.allowsAll && (c.opaque || !c.mentioned)
	switch {
	case c.restricted, !asConfigured && finds(&v.denied):
		rules = c.rules
	case !asConfigured && allowListMayBind && (c.mentioned || finds(&v.mentioned)) && finds(&v.unlisted):
		rules = c.rules
	case (!asConfigured || c.hides) && finds(&v.hidden):
		rules = c.hiding
	}
	return rules, examined, done
}

// search keeps track of whether a stream holds a subject with some property.
type search struct {
	wanted func(text string) bool
	// among matches every wanted subject. skips, if set, matches none, so that a walk can leave out whole branches.
	among, skips patterns

	state searchState
	// witness is the wanted subject in the state found.
	witness string
	// scan or, for a search with skips, from says how far the walk has got.
	scan *subject.Scan
	from string
	// through is a sequence. Once the walk has ended, no message up to there has a wanted subject.
	through uint64
	// walked is the cost of the last walk, in subjects.
	walked int
}

// searchState is the state of a search. It goes from unbegun through walking and catchingUp to absent, or at any point to found.
type searchState string

const (
	unbegun searchState = ""
	// walking: the search visits the subjects in their order, and may miss those that are added meanwhile.
	walking searchState = "walking"
	// catchingUp: the search reads the subjects of the messages that were stored since the walk began.
	catchingUp searchState = "catching up"
	absent     searchState = "absent"
	found      searchState = "found"
)

// step continues the search, and reports whether its state is now found or absent for the present state of the stream.
func (s *search) step(stored Stored, budget *int) (done bool) {
	switch {
	case len(s.among) == 0:
		return true
	case s.state == found && stored.SubjectFrom(s.witness) == s.witness:
		return true
	case s.state == found, s.state == unbegun:
		s.beginWalk(stored)
	case s.state == absent && stored.Behind(s.through) > uint64(s.walked):
		// Most rules need only a few lookups, which is less than a busy stream stores between two requests.
		s.beginWalk(stored)
	case s.state == absent:
		s.state = catchingUp
	}

	if s.state == walking {
		before := *budget
		s.walk(stored, budget)
		s.walked += before - *budget
	}
	for s.state == catchingUp {
		text, seq := stored.SubjectAfter(s.through)
		if text == "" {
			s.state = absent
		} else if *budget <= 0 {
			return false
		} else {
			*budget--
			s.examine(text)
		}
		s.through = seq
	}
	return s.state != walking
}

func (s *search) beginWalk(stored Stored) {
	_, last := stored.SubjectAfter(^uint64(0))
	*s = search{wanted: s.wanted, among: s.among, skips: s.skips, state: walking, through: last}
	if s.skips == nil {
		s.scan = subject.NewScan(slices.Collect(s.among.all()))
	}
}

// examine ends the search, and reports false, if a stored subject is wanted.
func (s *search) examine(text string) (goOn bool) {
	if s.wanted(text) {
		s.state, s.witness, s.scan = found, text, nil
	}
	return s.state != found
}

func (s *search) walk(stored Stored, budget *int) {
	if s.scan != nil {
		if stored.ScanSubjects(s.scan, budget, s.examine) {
			s.state, s.scan = catchingUp, nil
		}
		return
	}

	for ; s.state == walking && *budget > 0; *budget-- {
		if text := stored.SubjectFrom(s.from); text == "" {
			s.state = catchingUp
		} else if s.examine(text) {
			s.from = s.successor(text)
		}
	}
}

// successor returns where the walk goes on after a subject. If skips has "a.>", for example, it goes from "a.b.c" to "a/", because "/" is
// the byte that follows ".".
func (s *search) successor(text string) string {
	for lo := 0; ; {
		hi := subject.TokenEnd(text, lo)
		if hi == len(text) || subject.HasWildcard(text[lo:hi]) {
			return text + "\x00"
		}
		if branch := text[:hi]; s.skips.oneContains(branch + ".>") {
			return branch + "/"
		}
		lo = hi + 1
	}
}

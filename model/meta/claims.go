package meta

import (
	"math"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/subject"
	"weir/spec/assert"
	"weir/spec/ident"
)

// claims is a token tree of the subjects of one account's streams. Streams never overlap, so each pattern has one owner. The tree avoids
// comparing a new stream with every other one.
type claims struct {
	root claim
}

type claim struct {
	below branches    // by token, wildcards included
	owner ident.Group // group of the stream whose pattern ends here, 0: none
}

// add records that a group captures a pattern.
func (c *claims) add(pattern string, group ident.Group) {
	at := &c.root
	for lo := 0; lo <= len(pattern); {
		hi := subject.TokenEnd(pattern, lo)
		next := at.below.get(pattern[lo:hi])
		if next == nil {
			next = new(claim)
			at.below.add(pattern[lo:hi], next)
		}
		at, lo = next, hi+1
	}
	assert.True(at.owner == 0 || at.owner == group, "a subject belongs to one stream", uint64(at.owner), uint64(group))
	at.owner = group
}

// drop undoes add and prunes empty branches.
func (c *claims) drop(pattern string, group ident.Group) {
	path := []*claim{&c.root}
	tokens := []string{""}
	for lo := 0; lo <= len(pattern); {
		hi := subject.TokenEnd(pattern, lo)
		next := path[len(path)-1].below.get(pattern[lo:hi])
		if next == nil {
			return
		}
		path, tokens = append(path, next), append(tokens, pattern[lo:hi])
		lo = hi + 1
	}
	if last := path[len(path)-1]; last.owner == group {
		last.owner = 0
	}
	for i := len(path) - 1; i > 0 && path[i].owner == 0 && path[i].below.len() == 0; i-- {
		path[i-1].below.delete(tokens[i])
	}
}

// ownerOf returns the group whose pattern below at matches the tokens of a literal subject from the offset lo on, or 0.
func (at *claim) ownerOf(literal []byte, lo int) ident.Group {
	if at == nil {
		return 0
	}
	if lo > len(literal) {
		return at.owner
	}
	if rest := at.below.get(">"); rest != nil {
		return rest.owner
	}
	hi := subject.TokenEnd(literal, lo)
	if owner := at.below.get(string(literal[lo:hi])).ownerOf(literal, hi+1); owner != 0 {
		return owner
	}
	return at.below.get("*").ownerOf(literal, hi+1)
}

// StreamOf returns the group of the account's stream whose subjects match a literal subject, or 0.
func (m *Machine) StreamOf(account string, literal []byte) ident.Group {
	c := m.claims[account]
	if c == nil {
		return 0
	}
	return c.root.ownerOf(literal, 0)
}

// Bounds on the steps of an overlap check, which is quadratic with many wildcards.
const (
	// comparedMax applies before a configuration is proposed. So many steps take about 3 ms.
	comparedMax = 1 << 17
	// appliedComparedMax applies to log entries, whose proposers did not see each other's subjects. Lowering it would change the outcome of
	// entries in existing logs.
	appliedComparedMax = 1 << 20
)

// comparison searches two trees for overlapping patterns. It walks both together, so with few wildcards its cost is proportional to the
// smaller one.
type comparison struct {
	self ident.Group // the group whose own claims do not count
	left int         // remaining budget
}

func (c *comparison) foreign(at *claim) bool { return at != nil && at.owner != 0 && at.owner != c.self }

// overlap reports whether a pattern below wanted overlaps another group's pattern below claimed. It also returns true when the budget runs
// out.
func (c *comparison) overlap(wanted, claimed *claim) bool {
	if c.left--; c.left <= 0 {
		return true
	}
	switch {
	case wanted.owner != 0 && c.foreign(claimed),
		wanted.below.len() > 0 && c.foreign(claimed.below.get(">")),
		wanted.below.get(">") != nil && c.anyBelow(claimed):
		return true
	}
	// A "*" on either side pairs with every token on the other.
	if every := wanted.below.get("*"); every != nil && claimed.below.any(func(token string, below *claim) bool {
		return token != ">" && c.overlap(every, below)
	}) {
		return true
	}
	if every := claimed.below.get("*"); every != nil && wanted.below.any(func(token string, below *claim) bool {
		return token != ">" && token != "*" && c.overlap(below, every)
	}) {
		return true
	}
	// Literal tokens only pair with themselves, so iterating over the smaller side suffices.
	fewer, more := &wanted.below, &claimed.below
	if fewer.len() > more.len() {
		fewer, more = more, fewer
	}
	c.left -= fewer.len()
	return fewer.any(func(token string, _ *claim) bool {
		return token != ">" && token != "*" && more.get(token) != nil && c.overlap(wanted.below.get(token), claimed.below.get(token))
	})
}

// anyBelow reports whether another group owns a pattern below at.
func (c *comparison) anyBelow(at *claim) bool {
	return at.below.any(func(_ string, below *claim) bool {
		c.left--
		return c.left <= 0 || c.foreign(below) || c.anyBelow(below)
	})
}

// claimsOf returns the claims of the account.
func (m *Machine) claimsOf(account string) *claims {
	c := m.claims[account]
	if c == nil {
		c = new(claims)
		m.claims[account] = c
	}
	return c
}

// taken reports whether one of the patterns overlaps the subjects of a group other than self, or ruling that out is too expensive.
// The result does not depend on map order: without an overlap, the search takes the same number of steps in any order.
func (c *claims) taken(wanted *Wanted, self ident.Group) bool {
	search := comparison{self: self, left: appliedComparedMax}
	return search.overlap(wanted.root(), &c.root) || search.left <= 0
}

// overlaps is like taken, but searches as long as it takes.
func (c *claims) overlaps(wanted *Wanted, self ident.Group) bool {
	search := comparison{self: self, left: math.MaxInt}
	return search.overlap(wanted.root(), &c.root)
}

// Wanted holds the subjects of a configuration for a comparison with those of other streams.
type Wanted struct {
	tree    claims
	missing []string // from the tree
}

// Want returns the subjects without indexing them. A comparison does what calls of Step have not.
func Want(subjects []string) *Wanted { return &Wanted{missing: subjects} }

// Step does about budget units of indexing (see subject.Cost), and reports whether that is complete.
func (w *Wanted) Step(budget int) (done bool) {
	for _, pattern := range subject.Take(&w.missing, &budget) {
		w.tree.add(pattern, 1)
	}
	return len(w.missing) == 0
}

func (w *Wanted) root() *claim {
	w.Step(math.MaxInt)
	return &w.tree.root
}

// checkOverlap rejects subjects that overlap those of another stream in the account.
func (m *Machine) checkOverlap(account string, group ident.Group, p *proposal) *jsapi.Error {
	m.updateClaims(math.MaxInt)
	if !m.rules.Has(rules.PatternsBounded) {
		p.taken = new(m.claimsOf(account).overlaps(Want(p.Config.Subjects), group))
	}
	if p.taken == nil {
		p.taken = new(m.claimsOf(account).taken(Want(p.Config.Subjects), group))
	}
	if *p.taken {
		return jsapi.CodeStreamSubjectOverlap.Err()
	}
	return nil
}

// CheckSubjects rejects subjects whose overlap check is too expensive. Call it before proposing a configuration: Apply cannot tell that
// case from an overlap. Subjects that Work has yet to claim are not considered, like those that are proposed at the same time.
func (m *Machine) CheckSubjects(account, stream string, wanted *Wanted) *jsapi.Error {
	search := comparison{left: comparedMax}
	if own := m.Stream(account, stream); own != nil {
		search.self = own.Group
	}
	if search.overlap(wanted.root(), &m.claimsOf(account).root); search.left > 0 {
		return nil
	}
	return jsapi.CodeStreamInvalidConfig.With("too many subjects with wildcards to compare with those of other streams")
}

package subject

// Patterns is a set of patterns, stored as a token trie for fast comparisons. The zero value is empty. It is not safe for concurrent use.
//
// A search follows two or three branches per token, so it is linear in the length of the pattern unless many patterns differ only in their
// wildcards. Callers can bound the cost through Steps.
type Patterns struct {
	// Steps is the number of trie nodes that searches have visited since the owner reset it.
	Steps int

	root  patternNode
	count int
}

// patternNode is a node of the trie; ends counts the patterns that end here.
type patternNode struct {
	token string
	// The literal children form a list in the order of their insertion. literals indexes all but the first, so that a chain needs no maps.
	first, last, sibling *patternNode
	literals             map[string]*patternNode
	any, tail            *patternNode
	ends                 int
}

// NewPatterns returns the set of the patterns. Those that are not Valid are left out.
func NewPatterns(patterns []string) *Patterns {
	p := &Patterns{}
	for _, pattern := range patterns {
		if Valid(pattern) {
			p.Add(pattern)
		}
	}
	return p
}

// Len returns the number of patterns, repeated ones included.
func (p *Patterns) Len() int { return p.count }

// Add adds a pattern, which has to be Valid.
func (p *Patterns) Add(pattern string) {
	at := &p.root
	for lo := 0; lo <= len(pattern); {
		hi := TokenEnd(pattern, lo)
		at = at.grow(pattern[lo:hi])
		lo = hi + 1
	}
	at.ends++
	p.count++
}

// AddSome moves Valid patterns from the front of a list to the set until the budget is spent (see Take), and reports whether none is left.
func (p *Patterns) AddSome(list *[]string, budget *int) (done bool) {
	for _, pattern := range Take(list, budget) {
		p.Add(pattern)
	}
	return len(*list) == 0
}

func (n *patternNode) grow(token string) *patternNode {
	next := n.child(token)
	if next != nil {
		return next
	}
	next = &patternNode{token: token}
	switch token {
	case "*":
		n.any = next
	case ">":
		n.tail = next
	default:
		n.addLiteral(next)
	}
	return next
}

func (n *patternNode) addLiteral(child *patternNode) {
	if n.first == nil {
		n.first, n.last = child, child
		return
	}
	if n.literals == nil {
		n.literals = make(map[string]*patternNode)
	}
	n.literals[child.token] = child
	n.last.sibling, n.last = child, child
}

// literal returns the child for a literal token, or nil.
func (n *patternNode) literal(token []byte) *patternNode {
	if n.first == nil || n.first.token == string(token) {
		return n.first
	}
	return n.literals[string(token)]
}

func (n *patternNode) child(token string) *patternNode {
	switch token {
	case "*":
		return n.any
	case ">":
		return n.tail
	default:
		return n.literal([]byte(token))
	}
}

// Matches reports whether a pattern of the set matches the literal, as the function Matches does.
func (p *Patterns) Matches(literal []byte) bool {
	return len(literal) > 0 && !hasEmptyToken(literal, 0) && p.matches(&p.root, literal, 0)
}

func (p *Patterns) matches(n *patternNode, literal []byte, lo int) bool {
	p.Steps++
	if lo > len(literal) {
		return n.ends > 0
	}
	if n.tail != nil {
		return true
	}
	hi := TokenEnd(literal, lo)
	if next := n.literal(literal[lo:hi]); next != nil && p.matches(next, literal, hi+1) {
		return true
	}
	return n.any != nil && p.matches(n.any, literal, hi+1)
}

// Covers reports whether a Valid pattern is a subset of a pattern in the set. If member is set, one occurrence of the pattern itself is
// ignored.
func (p *Patterns) Covers(pattern string, member bool) bool {
	return p.covers(&p.root, pattern, 0, member)
}

func (p *Patterns) covers(n *patternNode, pattern string, lo int, member bool) bool {
	p.Steps++
	if lo > len(pattern) {
		return n.ends > 1 || n.ends == 1 && !member
	}
	hi := TokenEnd(pattern, lo)
	token := pattern[lo:hi]
	if token == ">" {
		return n.tail != nil && (n.tail.ends > 1 || !member)
	}
	if n.tail != nil {
		return true
	}
	if n.any != nil && p.covers(n.any, pattern, hi+1, member && token == "*") {
		return true
	}
	if token == "*" {
		return false
	}
	next := n.literal([]byte(token))
	return next != nil && p.covers(next, pattern, hi+1, member)
}

// Overlaps reports whether a Valid pattern overlaps a pattern in the set. If member is set, one occurrence of the pattern itself is
// ignored.
func (p *Patterns) Overlaps(pattern string, member bool) bool {
	return p.overlaps(&p.root, pattern, 0, member)
}

func (p *Patterns) overlaps(n *patternNode, pattern string, lo int, member bool) bool {
	p.Steps++
	if lo > len(pattern) {
		return n.ends > 1 || n.ends == 1 && !member
	}
	hi := TokenEnd(pattern, lo)
	token := pattern[lo:hi]
	if token == ">" {
		// ">" overlaps every pattern that continues below this node, other than the member itself.
		return n.first != nil || n.any != nil || n.tail != nil && (n.tail.ends > 1 || !member)
	}
	if n.tail != nil || n.any != nil && p.overlaps(n.any, pattern, hi+1, member && token == "*") {
		return true
	}
	if token != "*" {
		next := n.literal([]byte(token))
		return next != nil && p.overlaps(next, pattern, hi+1, member)
	}
	for next := n.first; next != nil; next = next.sibling {
		if p.overlaps(next, pattern, hi+1, false) {
			return true
		}
	}
	return false
}

package recording

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A server that may have forgotten terms skips them all, by taking the Unix time as its next term. Ten digits say nothing to a reader and do
// not fit into a label, so a recording renumbers such terms. They keep their order, and follow the highest ordinary term of the run.

// skippedTermMin is more than the elections of any run, and less than any Unix time in it.
const skippedTermMin = 1_000_000

// termInText finds a term in the text of an event, a message or a finding.
var termInText = regexp.MustCompile(`\bterm \d+`)

// Renumbering says which terms of a recording are not the real ones. Texts mark these with an asterisk.
type Renumbering struct {
	// First is the lowest renumbered term, and Real[i] is the real value of the term First+i.
	First uint64   `json:"first"`
	Real  []uint64 `json:"real"`
}

// shown returns the number that stands for a real term.
func (n *Renumbering) shown(term uint64) uint64 {
	if i, found := slices.BinarySearch(n.Real, term); found {
		return n.First + uint64(i)
	}
	return term
}

func (n *Renumbering) shownIn(text string) string {
	return termInText.ReplaceAllStringFunc(text, func(words string) string {
		term, err := strconv.ParseUint(words[len("term "):], 10, 64)
		if err != nil || n.shown(term) == term {
			return words
		}
		return fmt.Sprintf("term %d*", n.shown(term))
	})
}

// eachTerm replaces every term in the columns of the recording by the result of f.
func (r *Recording) eachTerm(f func(uint64) uint64) {
	for _, terms := range append([][]uint64{r.States.Term, r.Messages.Term}, r.Logs.Terms...) {
		for i := range terms {
			terms[i] = f(terms[i])
		}
	}
}

// renumberTerms renumbers the terms that were reached by skipping, if there are any.
func (r *Recording) renumberTerms() {
	n := &Renumbering{First: 1}
	r.eachTerm(func(term uint64) uint64 {
		if term < skippedTermMin {
			n.First = max(n.First, term+1)
		} else if i, found := slices.BinarySearch(n.Real, term); !found {
			n.Real = slices.Insert(n.Real, i, term)
		}
		return term
	})
	if len(n.Real) == 0 {
		return
	}

	r.Renumbered = n
	r.eachTerm(n.shown)
	for i, text := range r.Texts {
		r.Texts[i] = n.shownIn(text)
	}
	for i := range r.Findings {
		r.Findings[i].Text = n.shownIn(r.Findings[i].Text)
	}
}

// ledTerms follows the terms in which the groups of a simulation had leaders. They only grow, unless a rescue gives up the servers that know
// of the newest ones. The zero value has seen no election.
type ledTerms struct {
	highest map[int]uint64 // by group, since its last setback
	rescued bool
}

// noteLog looks at a line of a server's log.
func (t *ledTerms) noteLog(line string) {
	t.rescued = t.rescued || strings.HasPrefix(line, "Rescuing ")
}

// elect notes the term of a new leader. If a rescue has set the terms back, it returns a clause that says so, and otherwise "".
func (t *ledTerms) elect(group int, digits string) (setback string) {
	if t.highest == nil {
		t.highest = map[int]uint64{}
	}
	term, _ := strconv.ParseUint(digits, 10, 64) // the trace has written it
	if before := t.highest[group]; term < before && t.rescued {
		t.highest[group] = term
		return fmt.Sprintf("the terms go back, because a rescue has given up the servers that had reached term %d", before)
	}
	t.highest[group] = max(t.highest[group], term)
	return ""
}

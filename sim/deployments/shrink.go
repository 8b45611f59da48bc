package deployments

import "slices"

// shrink returns a story from which no step and no option can be removed without ending a failure. rapid could shrink the numbers from which
// the story was drawn, but would need thousands of runs for that. This takes about a hundred, most of them of very short stories.
func shrink(s story, fails func(story) bool) story {
	try := func(simpler story) bool {
		if fails(simpler) {
			s = simpler
			return true
		}
		return false
	}
	dropSteps := func(n int) {
		// Later steps depend on earlier ones, so the end goes first.
		for end := len(s); end > 0; end -= n {
			try(slices.Delete(slices.Clone(s), max(end-n, 0), end))
		}
	}
	replace := func(i int, simpler step) bool { return try(slices.Replace(slices.Clone(s), i, i+1, simpler)) }

	for _, n := range []int{8, 3} {
		dropSteps(n)
	}
	for before := ""; before != s.String(); {
		before = s.String()
		dropSteps(1)
		for i := range s {
			for _, key := range s[i].keys() {
				replace(i, s[i].without(key))
			}
		}
	}
	return s
}

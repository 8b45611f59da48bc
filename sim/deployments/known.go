package deployments

import (
	"io/fs"
	"slices"
	"strings"
)

// openBug is a bug of the server that is known and not fixed. Its file in testdata/open begins with a comment that says what is wrong. Then
// it has these lines, and a shrunk story that shows the bug:
//
//	breaks kept|copied
//	needs stream retention=interest from
//	needs stream retention=workqueue
//
// Each line "needs" is a pattern for a step, in which | separates alternatives. The first is the bug's trigger. A drawn story that breaks one
// of the rules and has all those steps is played again without the trigger, and must then pass. So an open bug excuses no story, and hides
// only what needs its trigger too.
type openBug struct {
	name  string
	rules []string
	needs []pattern
	story story
}

func readOpenBugs(dir fs.FS) (bugs []openBug, err error) {
	files, err := fs.Glob(dir, "*.story")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := fs.ReadFile(dir, file)
		if err != nil {
			return nil, err
		}
		bugs = append(bugs, parseOpenBug(strings.TrimSuffix(file, ".story"), string(text)))
	}
	return bugs, nil
}

func parseOpenBug(name, text string) openBug {
	bug := openBug{name: name}
	for line := range strings.Lines(text) {
		if rules, found := strings.CutPrefix(line, "breaks "); found {
			bug.rules = alternatives(strings.TrimSpace(rules))
		} else if words, found := strings.CutPrefix(line, "needs "); found {
			bug.needs = append(bug.needs, strings.Fields(words))
		} else {
			bug.story = append(bug.story, parseStory(line)...)
		}
	}
	return bug
}

func alternatives(word string) []string { return strings.Split(word, "|") }

// pattern is a verb, and then options with or without a value. The option "name" stands for the name of the step.
type pattern []string

func (p pattern) matches(s step) bool {
	return slices.Contains(alternatives(p[0]), s.verb) && !slices.ContainsFunc(p[1:], func(word string) bool { return len(matching(word, s)) == 0 })
}

// matching returns the options of a step that a word of a pattern stands for.
func matching(word string, s step) []string {
	keys, values, hasValues := strings.Cut(word, "=")
	s = s.with(map[string]string{"name": s.name})
	return slices.DeleteFunc(alternatives(keys), func(key string) bool {
		return !s.has(key) || hasValues && !slices.Contains(alternatives(values), s.text(key))
	})
}

// mayCause reports whether a story has all that the bug needs to break a rule.
func (b openBug) mayCause(rule string, s story) bool {
	return slices.Contains(b.rules, rule) && !slices.ContainsFunc(b.needs, func(p pattern) bool { return !slices.ContainsFunc(s, p.matches) })
}

// avoid returns a story without the bug's trigger. A step that matches loses the first option of the pattern, or else is left out.
func (b openBug) avoid(s story) (rest story) {
	trigger := b.needs[0]
	for _, step := range s {
		if !trigger.matches(step) {
			rest = append(rest, step)
		} else if len(trigger) > 1 && !strings.HasPrefix(trigger[1], "name=") {
			for _, key := range matching(trigger[1], step) {
				step = step.without(key)
			}
			rest = append(rest, step)
		}
	}
	return rest
}

// explain avoids one open bug after another, until a story passes or has a finding that no open bug can cause. It returns the bugs whose
// avoidance has ended a finding, the last story, and that finding. v is the verdict of the first story.
func explain(s story, v *verdict, bugs []openBug, play func(story) *verdict) (met []string, _ story, unexplained *finding) {
	for v != nil && len(v.findings) > 0 {
		f := v.findings[0]
		suspects := slices.DeleteFunc(slices.Clone(bugs), func(b openBug) bool { return !b.mayCause(f.rule, s) })
		if len(suspects) == 0 {
			return met, s, &f
		}
		// If no suspect alone is to blame, several may be, and the search goes on without the last.
		var avoided story
		for _, b := range suspects {
			avoided = b.avoid(s)
			if v = play(avoided); v != nil && !v.breaks(f.rule) {
				met = append(met, b.name)
				break
			}
		}
		s = avoided
	}
	return met, s, nil
}

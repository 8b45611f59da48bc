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
// The lines "needs" and "about" are patterns for a step, in which | separates alternatives. The bug is a suspect for a finding if that breaks
// one of its rules, the story has all the steps that it needs, and the finding concerns all the steps that it is about. A finding without a
// suspect fails the test. For any other finding, the story is played again without the bug's trigger, which is its first line "needs". So an
// open bug hides only a bug that breaks the same rule about such steps, and that goes away with the trigger too. A failure prints the steps
// that it is about, with what has happened to its message as further options; see verdict.circumstances.
type openBug struct {
	name  string
	rules []string
	needs []pattern
	about []pattern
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
	// Some editors begin a file with a byte order mark, and a story that is pasted from the output of a test is indented.
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimSpace(line)
		if rules, found := strings.CutPrefix(line, "breaks "); found {
			bug.rules = alternatives(strings.TrimSpace(rules))
		} else if words, found := strings.CutPrefix(line, "needs "); found {
			bug.needs = append(bug.needs, strings.Fields(words))
		} else if words, found := strings.CutPrefix(line, "about "); found {
			bug.about = append(bug.about, strings.Fields(words))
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
	return slices.Contains(b.rules, rule) && s.matchesAll(b.needs)
}

// mayExplain reports whether the bug is a suspect for a finding of a story.
func (b openBug) mayExplain(f finding, s story) bool {
	return b.mayCause(f.rule, s) && f.about.matchesAll(b.about)
}

func (s story) matchesAll(patterns []pattern) bool {
	return !slices.ContainsFunc(patterns, func(p pattern) bool { return !slices.ContainsFunc(s, p.matches) })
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

// stoodStill is the finding of a replay in which virtual time has stopped, so that it could not confirm an open bug.
var stoodStill = finding{rule: "playable", detail: "a mutex of nats.go has stopped virtual time in the replay without an open bug's trigger"}

// failure is a finding that no open bug explains, with its story.
type failure struct {
	finding
	story story
}

// inquiry blames the findings of one story on open bugs.
type inquiry struct {
	bugs []openBug
	play func(story) *verdict
	// replays has the verdicts of the stories without a trigger, by their text. examined has those whose own findings have been followed.
	replays  map[string]*verdict
	examined map[string]bool

	met      []string
	failures []failure
}

// explain returns the open bugs whose avoidance has ended a finding of a story, and a failure for each rule that is broken for another
// reason. v is the verdict of the story.
func explain(s story, v *verdict, bugs []openBug, play func(story) *verdict) (met []string, failures []failure) {
	q := inquiry{bugs: bugs, play: play, replays: map[string]*verdict{}, examined: map[string]bool{}}
	q.examine(s, v)
	slices.Sort(q.met)
	return slices.Compact(q.met), q.failures
}

func (q *inquiry) examine(s story, v *verdict) {
	if v == nil {
		q.fail(stoodStill, s)
		return
	}
	for _, f := range v.findings {
		suspects := slices.DeleteFunc(slices.Clone(q.bugs), func(b openBug) bool { return !b.mayExplain(f, s) })
		if len(suspects) == 0 {
			q.fail(f, s)
			continue
		}
		// If no suspect alone is to blame, several may be, and the search goes on without the last.
		var avoided story
		for _, b := range suspects {
			avoided = b.avoid(s)
			if again := q.replay(avoided); again != nil && !again.breaks(f.rule) {
				q.met = append(q.met, b.name)
				break
			}
		}
		if text := avoided.String(); !q.examined[text] {
			q.examined[text] = true
			q.examine(avoided, q.replay(avoided))
		}
	}
}

func (q *inquiry) replay(s story) *verdict {
	text := s.String()
	if _, played := q.replays[text]; !played {
		q.replays[text] = q.play(s)
	}
	return q.replays[text]
}

func (q *inquiry) fail(f finding, s story) {
	if !slices.ContainsFunc(q.failures, func(earlier failure) bool { return earlier.rule == f.rule }) {
		q.failures = append(q.failures, failure{f, s})
	}
}

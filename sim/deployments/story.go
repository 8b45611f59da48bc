package deployments

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// story is one case. Its steps share their maps with the stories that are derived from it, so nothing changes a step in place.
type story []step

// step is one line of a story.
type step struct {
	verb, name string
	options    map[string]string
}

// parseStory reads the text of a story. A # begins a comment, and the word ; ends a step as a line break does.
func parseStory(text string) (s story) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for part := range strings.SplitSeq(line, " ; ") {
			if words := strings.Fields(part); len(words) > 0 {
				s = append(s, parseStep(words))
			}
		}
	}
	return s
}

func parseStep(words []string) step {
	s := step{verb: words[0], options: map[string]string{}}
	if len(words) > 1 {
		s.name = words[1]
	}
	for _, word := range words[min(2, len(words)):] {
		key, value, hasValue := strings.Cut(word, "=")
		if s.options[key] = value; !hasValue {
			s.options[key] = "true"
		}
	}
	return s
}

func (s story) String() string {
	var text strings.Builder
	for _, step := range s {
		fmt.Fprintln(&text, step)
	}
	return text.String()
}

func (s story) oneLine() string {
	return strings.ReplaceAll(strings.TrimSpace(s.String()), "\n", " ; ")
}

// all returns the steps with a verb.
func (s story) all(verb string) story {
	return slices.DeleteFunc(slices.Clone(s), func(step step) bool { return step.verb != verb })
}

// find returns the first step with a verb and a name, or else such a step without options.
func (s story) find(verb, name string) step {
	for _, step := range s {
		if step.verb == verb && step.name == name {
			return step
		}
	}
	return step{verb: verb, name: name}
}

func (s step) String() string {
	text := s.verb + " " + s.name
	for _, key := range s.keys() {
		text += " " + strings.TrimSuffix(key+"="+s.options[key], "=true")
	}
	return text
}

func (s step) keys() []string         { return slices.Sorted(maps.Keys(s.options)) }
func (s step) text(key string) string { return s.options[key] }

// has reports whether the step has any of the options.
func (s step) has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return s.options[key] != "" })
}

// number returns 0 for an option that is left out, and so does duration.
func (s step) number(key string) int {
	n, _ := strconv.Atoi(s.options[key])
	return n
}

func (s step) duration(key string) time.Duration {
	d, _ := time.ParseDuration(s.options[key])
	return d
}

// list returns the items of a value such as [a.x,b.>].
func (s step) list(key string) []string {
	return strings.FieldsFunc(s.options[key], func(r rune) bool { return strings.ContainsRune("[,]", r) })
}

// with returns a copy of the step in which these options are set. An empty value removes its option.
func (s step) with(options map[string]string) step {
	s.options = maps.Collect(maps.All(s.options))
	maps.Copy(s.options, options)
	maps.DeleteFunc(s.options, func(_, value string) bool { return value == "" })
	return s
}

func (s step) without(key string) step { return s.with(map[string]string{key: ""}) }

package deployments

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A step ignores the options that it does not know, and does nothing if its stream is missing, because the shrinker may remove any part of a
// story. A story with a typo would therefore pass without testing anything, so TestStory looks for mistakes first.

// vocabulary has the values of each option of each verb, as the drawn stories use them. The rules know no other options.
var vocabulary = sync.OnceValue(func() map[string]map[string][]string {
	known := map[string]map[string][]string{}
	for verb := range verbs {
		known[verb] = map[string][]string{}
	}
	learn := func(verb string, s step) {
		for key, value := range s.options {
			if !slices.Contains(known[verb][key], value) {
				known[verb][key] = append(known[verb][key], value)
			}
		}
	}
	// The rarest options are in about one story of 100.
	for seed := range 600 {
		for _, s := range stories.Example(seed) {
			if learn(s.verb, s); s.verb == "stream" {
				learn("update", s)
			} else if s.verb == "user" {
				learn("reload", s)
			}
		}
	}
	return known
})

// closedOptions may have only the values that are drawn. No server would refuse a wrong mode or aim, and the rules take any storage for
// memory, and any discard policy for new.
var closedOptions = []string{"mode", "aim", "batch", "id", "rollup", "storage", "discard", "persist_mode"}

// kindOf says what sort of value an option has.
func kindOf(value string) string {
	switch typed(value, true).(type) {
	case bool:
		return "switch"
	case int:
		return "number"
	case time.Duration:
		return "duration"
	}
	if strings.HasPrefix(value, "[") {
		return "list"
	}
	return "word"
}

// typo returns why a step cannot mean what it says, or "". The story is the one that the step belongs to.
func (s story) typo(st step) string {
	options, isVerb := vocabulary()[st.verb]
	if !isVerb {
		return notAmong("verb", st.verb, slices.Collect(maps.Keys(verbs)))
	}
	if st.name == "" || strings.Contains(st.name, "=") {
		return st.verb + " needs a name before its options"
	}
	users := []string{"alice", "bob"}
	for _, site := range s.leaves() {
		users = append(users, site.name)
	}
	names := map[string][]string{
		"account": {"A"}, "user": users[:2], "reload": users, "fault": append(slices.Collect(maps.Keys(faultKinds)), "reload-link"),
		"backup": append(users[2:], "hub"), "rebuild": append(users[2:], "hub"), "finalize": append(users[2:], "hub"), "relogin": users[2:],
	}
	if valid := names[st.verb]; valid != nil && !slices.Contains(valid, st.name) {
		return notAmong("name", st.name, valid)
	}
	if _, err := time.ParseDuration(st.name); st.verb == "wait" && err != nil {
		return "wait needs a duration, such as 7s"
	}

	for _, key := range st.keys() {
		if value := st.text(key); strings.HasPrefix(value, "[") && !strings.HasSuffix(value, "]") {
			return fmt.Sprintf("the list %s has no ] before the next space", key)
		}
	}
	for _, key := range st.keys() {
		value, drawn := st.text(key), options[key]
		switch {
		case key == "as":
			if valid := []string{"admin", "alice", "bob", "guest"}; !slices.Contains(valid, value) {
				return notAmong("user", value, valid)
			}
		case drawn == nil:
			return notAmong("option", key, slices.Collect(maps.Keys(options)))
		case slices.Contains(closedOptions, key) && !slices.Contains(drawn, value):
			return notAmong(key, value, drawn) + "; for the default, leave the option out"
		case !slices.ContainsFunc(drawn, func(other string) bool { return kindOf(other) == kindOf(value) }):
			return fmt.Sprintf("%s is a %s, as in %q", key, kindOf(drawn[0]), step{st.verb, st.name, map[string]string{key: drawn[0]}})
		}
	}
	return ""
}

func notAmong(what, word string, valid []string) string {
	return fmt.Sprintf("the %s %q is not one of %v", what, word, slices.Sorted(slices.Values(valid)))
}

// lack returns what step i uses although the story has not declared it, or "".
func (s story) lack(i int) string {
	st := s[i]
	if at := st.text("at"); at != "" && at != "hub" && !slices.ContainsFunc(s.leaves(), func(site step) bool { return site.name == at }) {
		return fmt.Sprintf("the story has no site %q, so the step takes place at the hub", at)
	}
	declaringVerbs, names := []string{"stream"}, []string{st.name}
	switch st.verb {
	case "update", "purge", "stepdown", "get", "inspect", "restore", "unpurge":
	case "stream":
		names = st.list("from")
	case "consume":
		names = []string{st.text("stream")}
	case "delete":
		declaringVerbs = []string{"consume"}
	case "unplug":
		declaringVerbs = []string{"device"}
	case "unsubscribe":
		declaringVerbs = []string{"listen", "device"}
	case "put", "remove", "list", "watch":
		declaringVerbs = []string{"bucket"}
	case "fault":
		if onLink := strings.HasSuffix(st.name, "-link") && st.name != "thin-link"; onLink && (!st.has("at") || st.text("at") == "hub") {
			return "the step does nothing unless at= names a leaf node"
		}
		return ""
	default:
		return ""
	}
	for _, name := range names {
		if !slices.ContainsFunc(s[:i], func(earlier step) bool { return slices.Contains(declaringVerbs, earlier.verb) && earlier.name == name }) {
			return fmt.Sprintf("no step %q comes before this one", declaringVerbs[0]+" "+name)
		}
	}
	return ""
}

// mistakes returns what is wrong with the text of a story, by line. A story that only lacks something is playable, because the shrinker
// can leave a step that does nothing but take time.
func mistakes(text string) (found []string, playable bool) {
	s, i := parseOpenBug("", text).story, 0
	if len(s) == 0 {
		return []string{"the story has no steps"}, false
	}
	playable = true
	for n, line := range strings.Split(text, "\n") {
		for _, st := range parseOpenBug("", line).story {
			if typo := s.typo(st); typo != "" {
				found, playable = append(found, fmt.Sprintf("line %d: %s", n+1, typo)), false
			} else if lack := s.lack(i); lack != "" {
				found = append(found, fmt.Sprintf("line %d: %s", n+1, lack))
			}
			i++
		}
	}
	return found, playable
}

func TestMistakesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing":                    "no steps",
		"\npubish a.x":                 `line 2: the verb "pubish"`,
		"stream subjects=[a.>]":        "needs a name",
		"stream S retension=interest":  `the option "retension"`,
		"stream S subjects=[a.>, b.>]": "has no ]",
		"stream S no_ack=false":        "no_ack is a switch",
		"stream S storage=file":        "leave the option out",
		"fault pause for=7":            "for is a duration",
		"fault cutlink":                `the name "cutlink"`,
		"fault cut-link":               "names a leaf node",
		"wait 7":                       "needs a duration",
		"reload carol":                 `the name "carol"`,
		"listen > as=carol":            `the user "carol"`,
		"publish a.x at=shop":          `no site "shop"`,
		"consume C mode=pull":          `the mode "pull"`,
		"consume C stream=S\nstream S": `line 1: no step "stream S"`,
		"put K":                        `no step "bucket K"`,
	} {
		if found, _ := mistakes(text); len(found) != 1 || !strings.Contains(found[0], want) {
			t.Errorf("%q has the mistakes %q, want one with %q", text, found, want)
		}
	}
}

func TestStoriesSurviveEditorsAndPasting(t *testing.T) {
	const text = "\ufeff  breaks kept\r\n#One ; two\r\n  stream S0 subjects=[a.>] \t\r\n  publish a.x # three\r\n"
	bug := parseOpenBug("", text)
	if want := "stream S0 subjects=[a.>]\npublish a.x\n"; bug.story.String() != want || !slices.Equal(bug.rules, []string{"kept"}) {
		t.Errorf("got the rules %q and the story\n%vwant kept and\n%s", bug.rules, bug.story, want)
	}
	if found, _ := mistakes(text); found != nil {
		t.Errorf("got the mistakes %q", found)
	}
}

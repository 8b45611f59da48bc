package deployments

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/spec/gate"
	"weir/spec/soak"
	_ "weir/spec/testseed"
)

var (
	storyFile   = flag.String("story", "", "the `file` that TestStory plays")
	shrinkStory = flag.Bool("shrink", false, "let TestStory shrink its story instead of printing the timelines")
	failuresMax = flag.Int("failures", 1, "end TestDeployments after this many failing stories")
)

func openBugs(t *testing.T) []openBug {
	t.Helper()
	bugs, err := readOpenBugs(os.DirFS("testdata/open"))
	if err != nil {
		t.Fatal(err)
	}
	return bugs
}

func player(t *testing.T) func(story) *verdict {
	return func(s story) *verdict { return play(t, s, patiently) }
}

// shrunk returns a finding together with a short story that breaks the same rule.
func shrunk(t *testing.T, s story, f finding) string {
	breaks := func(how manner) func(story) bool {
		return func(s story) bool { return play(t, s, how).breaks(f.rule) }
	}
	if short := shrink(s, breaks(hastily)); breaks(patiently)(short) {
		s = short
	} else {
		s = shrink(s, breaks(patiently))
	}
	if v := play(t, s, patiently); v.breaks(f.rule) {
		f = v.findings[slices.IndexFunc(v.findings, func(g finding) bool { return g.rule == f.rule })]
	}
	return fmt.Sprintf("%v\n\nbreaks %s\n%v", f, f.rule, s)
}

// setDefaultChecks sets the number of cases, unless the command line has done so.
func setDefaultChecks(t *testing.T, n uint64) {
	const name = "rapid.checks"
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if !given {
		if err := flag.Lookup(name).Value.Set(fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeployments(t *testing.T) {
	gate.Only(t, "plays whole deployments")
	setDefaultChecks(t, soak.Cases(100, 2000))
	bugs, failures := openBugs(t), 0
	cases, skipped := 0, 0
	applied, excepted, met := map[string]int{}, map[string]int{}, map[string]int{}
	defer func() {
		t.Logf("%d stories, of which %d were skipped\nstories in which a rule has applied:\n%sin which an exception has held:\n%s"+
			"that have met an open bug:\n%s", cases, skipped, counts(applied), counts(excepted), counts(met))
	}()

	rapid.Check(t, func(rt *rapid.T) {
		s := stories.Draw(rt, "story")
		v := play(t, s, patiently)
		if cases++; v == nil {
			skipped++
			rt.Skip("a mutex of nats.go has stopped virtual time")
		}
		for rule := range v.applied {
			applied[rule]++
		}
		for e := range v.excepted {
			excepted[e.words]++
		}
		names, s, unexplained := explain(s, v, bugs, player(t))
		for _, name := range names {
			met[name]++
		}
		if unexplained == nil {
			return
		}
		// This bypasses rapid, which would shrink the story a second time.
		t.Errorf("in story %d, %s", cases, shrunk(t, s, *unexplained))
		if failures++; failures == *failuresMax {
			t.Fatal("save these lines in a file, and see the timelines with: go test ./sim/deployments -run TestStory -story FILE")
		}
	})
}

func counts(m map[string]int) string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&text, "%6d  %s\n", m[key], key)
	}
	return text.String()
}

func TestStory(t *testing.T) {
	if *storyFile == "" {
		t.Skip("the flag -story names no file")
	}
	text, err := os.ReadFile(*storyFile)
	if err != nil {
		t.Fatal(err)
	}
	s := parseOpenBug("", string(text)).story
	how := withTimelines
	if *shrinkStory {
		how = patiently
	}
	v := play(t, s, how)
	if v == nil {
		t.Fatal("a mutex of nats.go has stopped virtual time")
	}
	for _, f := range v.findings {
		if *shrinkStory {
			t.Error(shrunk(t, s, f))
		} else {
			t.Error(f)
		}
	}
}

// These stories also show that their rules can fail.
func TestOpenBugsAreStillOpen(t *testing.T) {
	gate.Only(t, "plays a story for each open bug")
	for _, bug := range openBugs(t) {
		t.Run(bug.name, func(t *testing.T) {
			if len(bug.rules) == 0 || len(bug.needs) == 0 || !bug.mayCause(bug.rules[0], bug.story) {
				t.Fatal(`the file needs a line "breaks", and lines "needs" that its own story matches`)
			}
			if v := play(t, bug.story, patiently); !slices.ContainsFunc(bug.rules, v.breaks) {
				t.Fatalf("the story breaks none of %v any more; if the bug is fixed, move its file to testdata/fixed", bug.rules)
			}
			if v := play(t, bug.avoid(bug.story), patiently); v == nil || slices.ContainsFunc(bug.rules, v.breaks) {
				t.Errorf("the story does not pass without its trigger %v", bug.needs[0])
			}
		})
	}
}

func TestFixedBugsStayFixed(t *testing.T) {
	gate.Only(t, "plays a story for each fixed bug")
	bugs, err := readOpenBugs(os.DirFS("testdata/fixed"))
	if err != nil {
		t.Fatal(err)
	}
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			v := play(t, bug.story, patiently)
			if v == nil {
				t.Fatal("a mutex of nats.go has stopped virtual time")
			}
			for _, f := range v.findings {
				t.Error(f)
			}
		})
	}
}

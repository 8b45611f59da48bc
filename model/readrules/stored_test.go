package readrules_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	"weir/spec/splitmix"
)

// stored is a stream that keeps the last message of each subject.
type stored struct {
	// messages has the subject of each sequence from 1 on, or "" if the message is gone. tree leads from a subject to its index there.
	messages []string
	tree     subject.Tree
	// configured is nil if the stream does not vouch for its subjects.
	configured []string
}

func (s *stored) store(text string) {
	s.remove(text)
	s.tree.Put([]byte(text), uint32(len(s.messages)))
	s.messages = append(s.messages, text)
}

func (s *stored) remove(text string) {
	if at := s.tree.Get([]byte(text)); at != nil {
		s.messages[*at] = ""
		s.tree.Delete([]byte(text))
	}
}

// after returns the subjects of the messages after a sequence.
func (s *stored) after(seq uint64) []string {
	return slices.DeleteFunc(slices.Clone(s.messages[seq:]), func(text string) bool { return text == "" })
}

func (s *stored) HoldsOnly(subjects []string) bool {
	isStray := func(text string) bool { return !subject.Selected(text, subjects) }
	return s.configured != nil && slices.Equal(subjects, s.configured) && !slices.ContainsFunc(s.after(0), isStray)
}

func (s *stored) ScanSubjects(scan *subject.Scan, budget *int, visit func(string) bool) bool {
	return s.tree.Step(scan, budget, func(text []byte, _ *uint32) bool { return visit(string(text)) })
}

func (s *stored) SubjectFrom(from string) (first string) {
	s.tree.QueryFrom([]byte(">"), []byte(from), func(text []byte, _ *uint32) bool {
		first = string(text)
		return false
	})
	return first
}

func (s *stored) SubjectAfter(seq uint64) (string, uint64) {
	for ; seq < uint64(len(s.messages)); seq++ {
		if s.messages[seq] != "" {
			return s.messages[seq], seq + 1
		}
	}
	return "", uint64(len(s.messages))
}

func (s *stored) Behind(seq uint64) uint64 { return uint64(len(s.after(seq))) }

// universe returns the subjects of up to five tokens that begin with one of the roots. No rule names the token "c".
func universe(roots ...string) []string {
	subjects := roots
	for i := 0; subject.TokenCount(subjects[i]) < 5; i++ {
		subjects = append(subjects, subjects[i]+".a", subjects[i]+".b", subjects[i]+".c")
	}
	return subjects
}

// naiveUser decides as the manual says, by looking at every entry and every subject.
type naiveUser struct{ allow, deny []string }

func matchesOne(text string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return subject.Matches(text, pattern) })
}

// mentions reports whether one of some entries mentions a subject.
func mentions(entries []string, text string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool {
		forAnyBucket := strings.HasPrefix(text, "$KV.") && strings.HasPrefix(entry, "*.*.") && entry != "*.*.>"
		return subject.Matches(text, entry) && !forAnyBucket
	})
}

func (u naiveUser) lists(text string) bool { return len(u.allow) == 0 || matchesOne(text, u.allow) }

// isBound reports whether the rules mention some of the subjects, and do not allow them all.
func (u naiveUser) isBound(subjects []string) bool {
	denied := slices.ContainsFunc(subjects, func(text string) bool { return mentions(u.deny, text) })
	unlisted := slices.ContainsFunc(subjects, func(text string) bool { return !u.lists(text) })
	return denied || unlisted && u.mentionsAny(subjects)
}

func (u naiveUser) mentionsAny(subjects []string) bool {
	return slices.ContainsFunc(subjects, func(text string) bool { return mentions(u.allow, text) })
}

// unreadable returns the held subjects that the user may not read, in a stream that can capture some subjects.
func (u naiveUser) unreadable(capturable, held []string) []string {
	bound := u.isBound(capturable) || u.isBound(held)
	if u.mentionsAny(capturable) { // a list that allows all that the stream captures also allows what it used to capture
		bound = u.isBound(capturable) || naiveUser{deny: u.deny}.isBound(held)
	}
	return slices.DeleteFunc(slices.Clone(held), func(text string) bool { return !matchesOne(text, u.deny) && (!bound || u.lists(text)) })
}

// Earlier releases gave up beyond 256 entries, 8 KiB of rules and 1,024 stored subjects, so the cases go beyond all three.
func TestASurveyAgreesWithANaiveModelAtAnySize(t *testing.T) {
	entry := rapid.OneOf(rapid.StringMatching(`(a|b|\*|\$KV)\.([ab*]\.){0,2}[ab*>]`), rapid.StringMatching(`\*\.\*\.[ab]\.>`))
	everySubject := universe("a", "b", "$KV")

	rapid.Check(t, func(t *rapid.T) {
		model := naiveUser{rapid.SliceOfN(entry, 0, 3).Draw(t, "allow"), rapid.SliceOfN(entry, 0, 2).Draw(t, "deny")}
		allow, deny := model.allow, append([]string{"unrelated"}, model.deny...)
		if len(allow) > 0 && rapid.Bool().Draw(t, "long allow list") {
			allow = append(numbered("devices.%036d.>", 300), allow...)
		}
		if rapid.Bool().Draw(t, "long deny list") {
			deny = append(numbered("%036[1]d.%[1]d", 300), deny...)
		}
		scale := consumer.Scale(rapid.SampledFrom([]int{0, 13}).Draw(t, "scale"))
		user := received(t, readrules.NewSubscriber(allow, deny, nil).AtScale(scale).AppendTo(nil))[0]

		captured := rapid.SampledFrom([][]string{nil, {"a.>"}, {"a.*", "b.a.>"}, {"$KV.b.>"}}).Draw(t, "subjects")
		config, stream := &jsapi.StreamConfig{Name: "S", Subjects: captured}, &stored{configured: captured}
		if captured == nil {
			config.Mirror = &jsapi.StreamSource{Name: "FAR"}
		}
		capturable := slices.DeleteFunc(slices.Clone(everySubject), func(text string) bool { return !matchesOne(text, captured) })
		storable := everySubject
		switch {
		case slices.Contains(captured, "$KV.b.>"), captured != nil && rapid.Bool().Draw(t, "no former subjects"):
			storable = capturable
		case captured == nil && rapid.Bool().Draw(t, "mirror of a bucket"):
			storable = universe("$KV.b")
		}
		// The draws of rapid favour small numbers, and so the short subjects, which no generic entry matches.
		texts := rapid.Map(rapid.Uint64(), func(n uint64) string { return storable[splitmix.Mix(n)%uint64(len(storable))] })
		if family := texts.Draw(t, "family"); family != "$KV" && rapid.IntRange(0, 3).Draw(t, "large") == 0 {
			for i := range 1100 {
				stream.store(fmt.Sprintf("%s.%d", family, i))
			}
		}
		change := func() {
			if held := stream.after(0); len(held) > 0 && rapid.IntRange(0, 2).Draw(t, "removal") == 0 {
				stream.remove(held[len(held)-1-rapid.IntRange(0, len(held)-1).Draw(t, "age")])
			} else {
				stream.store(texts.Draw(t, "stored"))
			}
		}

		survey := user.Scope(config, latest).Survey()
		budget := rapid.SampledFrom([]int{2, 100, math.MaxInt}).Draw(t, "budget")
		for range 4 {
			for range rapid.IntRange(0, 4).Draw(t, "changes") {
				change()
			}
			var rules *readrules.Rules
			for steps, done := 0, false; !done; steps++ {
				if steps > 0 && steps < 4 {
					change() // between two slices
				}
				rules, _, done = survey.Step(stream, budget)
			}

			held := stream.after(0)
			got := slices.DeleteFunc(slices.Clone(held), func(text string) bool { return readrules.Permits(rules, text) })
			want := model.unreadable(capturable, held)
			if !slices.Equal(got, want) {
				t.Fatalf("%d subjects are unreadable, want %d: %q and %q", len(got), len(want), got[:min(len(got), 5)], want[:min(len(want), 5)])
			}
			if rules != nil && len(want) == 0 && !model.isBound(capturable) && !model.isBound(held) {
				t.Fatalf("the whole stream is refused with %s", rules.Refusal())
			}
		}
	})
}

func TestASurveyReadsEachSubjectOnce(t *testing.T) {
	const subjects, budget = 10_000, 100
	stream := new(stored)
	for _, text := range numbered("orders.%d", subjects) {
		stream.store(text)
	}

	for allowed, atFirst := range map[string]int{"orders.*": subjects + 10, "orders.>": 10, "events.>": 10} {
		survey := sent(t, []string{allowed}, nil).Scope(config(t, far), latest).Survey()
		for _, most := range []int{atFirst, 10} {
			total := 0
			for done := false; !done; {
				var examined int
				if _, examined, done = survey.Step(stream, budget); examined > 2*budget {
					t.Fatalf("with %s, one step examines %d subjects", allowed, examined)
				}
				total += examined
			}
			if total > most {
				t.Errorf("with %s, the survey examines %d subjects, want at most %d", allowed, total, most)
			}
			stream.store("orders.new")
		}
	}
}

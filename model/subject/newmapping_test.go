package subject_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"weir/model/subject"
)

// TestDestinationPatternsMatchWhatMappingsMake maps random subjects and matches the results against the destination's pattern.
func TestDestinationPatternsMatchWhatMappingsMake(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct{ destination, want string }{
		{"out.x", "out.x"},
		{"out.{{wildcard(1)}}.x", "out.*.x"},
		{"out.$2.x", "out.*.x"},
		{"out.$+1", "out.*"},
		{"out.$-1", "out.*"},
		{"out.$x", "out.$x"},
		{"out.{{partition(3,1,2)}}", "out.*"},
		{"out.{{random(9)}}", "out.*"},
		{"out.{{left(1,2)}}.{{right(1,2)}}", "out.*.*"},
		{"out.{{split(1,-)}}.x", "out.>"},
		{"out.{{Split(1,-)}}", "out.>"},
		{"out.{{splitfromleft(1,1)}}", "out.>"},
		{"out.{{splitFromLeft(1,1)}}", "out.>"},
		{"out.{{SplitFromRight(1,1)}}", "out.>"},
		{"out.{{sliceFromLeft(1,1)}}", "out.>"},
		{"{{ SliceFromRight( 1 , 2 ) }}.x", ">"},
	} {
		got := subject.DestinationPattern(c.destination)
		if got != c.want {
			t.Errorf("DestinationPattern(%q) = %q, want %q", c.destination, got, c.want)
		}
		m, err := subject.NewMapping("in.*.*", c.destination)
		if err != nil {
			continue
		}
		for range 200 {
			literal := []byte("in.")
			for i := range 2 + r.IntN(8) {
				literal = append(literal, "ab-c"[r.IntN(4)])
				if i == 0 {
					literal = append(literal, '.')
				}
			}
			if to, ok := m.Append(nil, literal, r.Uint32()); ok && !subject.Matches(to, got) {
				t.Errorf("%s maps %s to %s, which %s does not match", c.destination, literal, to, got)
			}
		}
	}
}

func TestGuessedSourcesHaveTheCopiedTokens(t *testing.T) {
	for _, c := range []struct{ source, destination, mapped, want string }{
		{source: "in", destination: "out", mapped: "out", want: "in"},
		{source: "in.*.*", destination: "out.$2.$1", mapped: "out.a.b", want: "in.b.a"},
		{source: "in.*.*", destination: "out.{{partition(3,1)}}.$2", mapped: "out.0.a", want: "in.any.a"},
		{source: "in.*.>", destination: "$1.x.y.>", mapped: "a.x.y.b.c", want: "in.a.b.c"},
		{source: "in.*.>", destination: "x.$1.>", mapped: "short", want: "in.any.any"},
	} {
		m, err := subject.NewMapping(c.source, c.destination)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.GuessSource([]byte(c.mapped)); string(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// TestMappingReadsABoundedNumberOfTokens rejects a destination that would hash gigabytes for each message.
func TestMappingReadsABoundedNumberOfTokens(t *testing.T) {
	half := "{{partition(3" + strings.Repeat(",1", subject.TokensMax/2) + ")}}"
	if _, err := subject.NewMapping("*", half+"."+half); err != nil {
		t.Errorf("at the bound: %v", err)
	}
	if _, err := subject.NewMapping("*", half+"."+half+".$1"); err == nil {
		t.Error("a mapping beyond the bound is accepted")
	}
}

func TestMappedSubjectsAroundTheirBound(t *testing.T) {
	for _, patterns := range [][2]string{{"*", "to.$1"}, {">", "to.>"}} {
		m, err := subject.NewMapping(patterns[0], patterns[1])
		if err != nil {
			t.Fatal(err)
		}
		for n := subject.MappedBytesMax - 1; n <= subject.MappedBytesMax+1; n++ {
			got, ok := m.Append(nil, []byte(strings.Repeat("x", n-len("to."))), 0)
			if ok != (n <= subject.MappedBytesMax) || ok && len(got) != n {
				t.Errorf("%s: a subject of %d bytes gives %d bytes and %t", patterns[1], n, len(got), ok)
			}
		}
	}
}

package readrules_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
)

func values(hdr []byte) (all []string) {
	for value := range readrules.SubscriberValues(hdr) {
		all = append(all, string(value))
	}
	return all
}

func TestAHeaderHasTheRulesOfEachUser(t *testing.T) {
	client := readrules.NewSubscriber([]string{"a"}, nil, []readrules.Grant{{Stream: "S", Pattern: "b"}})
	link := readrules.NewSubscriber(nil, []string{"c"}, nil)
	hdr := link.AppendTo(client.AppendTo(header.Append(nil, "Other", "1")))

	want := []string{"=+a &S.b", "+> -c"}
	if got := values(hdr); !slices.Equal(got, want) {
		t.Errorf("the header has the rules %q", got)
	}
	if first := header.Get(hdr, readrules.SubscriberField); string(first) != "+a" {
		t.Errorf("release 0.13.0 reads %q", first)
	}

	var again []byte
	for _, user := range slices.Backward(received(t, hdr)) {
		again = user.AppendTo(again)
	}
	if got := values(again); !slices.Equal(got, []string{want[1], want[0]}) {
		t.Errorf("a leader passes the request on with %q", got)
	}

	short := readrules.OnlySummaries(hdr)
	if got := values(short); !slices.Equal(got, []string{"+a", "+> -c"}) || !header.Has(short, "Other") {
		t.Errorf("a narrow link carries %q", short)
	}
}

func TestASummaryFitsAndOpensNothing(t *testing.T) {
	pattern := rapid.StringMatching(`([ab*]\.){1,3}[ab*>]`)
	rapid.Check(t, func(t *rapid.T) {
		allow, deny := rapid.SliceOfN(pattern, 0, 20).Draw(t, "allow"), rapid.SliceOfN(pattern, 1, 12).Draw(t, "deny")
		scale := consumer.Scale(rapid.IntRange(0, 13).Draw(t, "scale"))
		hdr := readrules.NewSubscriber(allow, deny, nil).AtScale(scale).AppendTo(nil)

		summary := string(header.Get(hdr, readrules.SubscriberField))
		if len(summary) > max(scale.Of(readrules.BytesMax), 16) || strings.Count(summary, " ") >= max(scale.Of(readrules.EntriesMax), 4) {
			t.Fatalf("the summary is %q", summary)
		}

		stream := &jsapi.StreamConfig{Name: "S", Subjects: []string{pattern.Draw(t, "subjects")}}
		exact := received(t, hdr)[0].Scope(stream, latest).Rules()
		short := received(t, readrules.OnlySummaries(hdr))[0].Scope(stream, latest).Rules()
		for _, text := range universe("a", "b", "c") {
			if subject.Matches(text, stream.Subjects[0]) && readrules.Permits(short, text) && !readrules.Permits(exact, text) {
				t.Fatalf("the summary %q opens %s", summary, text)
			}
		}
	})
}

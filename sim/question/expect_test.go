package question_test

import (
	"strings"
	"testing"
	"time"

	"weir/sim/question"
)

func TestExpectationsBoundSuccessesFromBelowAndTheRestFromAbove(t *testing.T) {
	for _, c := range []struct {
		keys         string
		acknowledged int64
		want         string
	}{
		{keys: "expect: {acknowledged: 5, longest_stall: 2s, given_up: 1}", acknowledged: 5},
		{keys: "expect: {acknowledged: 4, longest_stall: 1m, given_up: 2}", acknowledged: 5},
		{keys: "expect: {acknowledged: 6}", acknowledged: 5, want: "acknowledged to be at least 6, but has 5"},
		{keys: "expect: {longest_stall: 1999ms}", acknowledged: 5, want: "longest_stall to be at most 1.999s, but has 2s"},
		{keys: "expect: {given_up: 0}", acknowledged: 5, want: "given_up to be at most 0, but has 1"},
		{keys: "expect: {given_up: 1}", acknowledged: 0, want: "at least one success, but has none"},
		{keys: "count: 1", acknowledged: 0},
	} {
		figures := []question.Figure{
			{Name: question.Acknowledged, Value: c.acknowledged, Work: true},
			{Name: question.LongestStall, Value: int64(2 * time.Second), Time: true},
			{Name: question.GivenUp, Value: 1, Rare: true},
		}
		got := ""
		for _, miss := range parse(t, "clients: [{publish: A, "+c.keys+"}]").Misses(0, figures) {
			got += strings.TrimPrefix(miss.Detail, "publish A expects ")
		}
		if got != c.want {
			t.Errorf("%s with %d successes: got %q, want %q", c.keys, c.acknowledged, got, c.want)
		}
	}
}

package historyfile

import (
	"fmt"
	"strings"
	"testing"

	"weir/linearizability/check"
)

// publishes returns n publishes to one subject, which all have the given further fields.
func publishes(n int, fields string) string {
	var lines strings.Builder
	for i := 1; i <= n; i++ {
		fmt.Fprintf(&lines, `{"kind":"publish","id":%d,"call":%d,"return":%[2]d,"outcome":"ok","subject":"a","seq":%[1]d%[3]s}`+"\n", i, 10*i, fields)
	}
	return lines.String()
}

func TestABoundOfTheModelNeverLetsAWrongAnswerPassSilently(t *testing.T) {
	wrongTotal := func(n int) string {
		return `{"kind":"stream","max_age":1}` + "\n" + publishes(n, `,"incr":1`) +
			fmt.Sprintf(`{"kind":"publish","id":9000,"call":9000,"return":9000,"outcome":"ok","subject":"a","seq":%d,"incr":1,"total":7000}`, n+1)
	}
	watch := func(n, pending int) string {
		return `{"kind":"stream"}` + "\n" + publishes(n, "") + `{"kind":"consumer","consumer":"c","call":9000,"return":9000,"deliver_policy":"all"}` +
			fmt.Sprintf("\n"+`{"kind":"watch","id":9000,"call":9001,"return":9001,"outcome":"ok","consumer":"c","at":0,"seq":1,"value":1,"messages":%d}`, pending)
	}
	pile := func(n int, discard string) string {
		return fmt.Sprintf(`{"kind":"stream","max_msgs":2,"discard":%q}`+"\n", discard) + publishes(n, `,"ttl":1`)
	}

	for _, c := range []struct {
		name, lines, unchecked string
		verdict                check.Verdict
	}{
		{name: "few totals", lines: wrongTotal(10), verdict: check.Violated},
		{name: "many totals", lines: wrongTotal(100), verdict: check.Linearizable, unchecked: "total of a counter"},
		{name: "no total reported", lines: `{"kind":"stream","max_age":1}` + "\n" + publishes(100, `,"incr":1`), verdict: check.Linearizable},
		{name: "right long replay", lines: watch(400, 399), verdict: check.Linearizable},
		{name: "too many pending", lines: watch(400, 400), verdict: check.Violated},
		{name: "too few pending", lines: watch(100, 50), verdict: check.Violated},
		{name: "too few pending of many", lines: watch(400, 50), verdict: check.Linearizable, unchecked: "pending messages"},
		{name: "small pile", lines: pile(100, "new"), verdict: check.Linearizable},
		{name: "large pile", lines: pile(400, "new"), verdict: check.Linearizable, unchecked: "limits"},
		{name: "large pile that evicts", lines: pile(400, "old"), verdict: check.Linearizable, unchecked: "limits"},
	} {
		result := decideLines(t, c.lines)
		unchecked := strings.Join(result.Unchecked, "")
		if result.Verdict != c.verdict || (unchecked == "") != (c.unchecked == "") || !strings.Contains(unchecked, c.unchecked) {
			t.Errorf("%s: %v, unchecked %q", c.name, result, unchecked)
		}
	}
}

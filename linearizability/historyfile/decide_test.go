package historyfile

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"weir/linearizability/check"
)

// decideLines returns the result for the lines of one stream, which must be the same after they have been saved again.
func decideLines(t *testing.T, lines string) check.Result {
	t.Helper()
	file := bytes.NewBufferString(strings.ReplaceAll(lines, `{"kind"`, `{"stream":"S","kind"`))
	var results [2]check.Result
	for i := range results {
		streams, err := Read(file)
		if err != nil {
			t.Fatal(err)
		}
		results[i], _ = streams[0].Decide(check.Options{})
		if err := Write(file, streams); err != nil {
			t.Fatal(err)
		}
	}
	if results[0].Verdict != results[1].Verdict {
		t.Errorf("saving turns %q into %q:\n%s", results[0], results[1], lines)
	}
	return results[0]
}

func TestOneValueDecidesTheVerdict(t *testing.T) {
	text, err := os.ReadFile("testdata/verdicts.txt")
	if err != nil {
		t.Fatal(err)
	}

	choice := regexp.MustCompile(`<(.+?)\|(.+?)>`)
	for _, paragraph := range strings.Split(string(text), "\n\n")[1:] {
		rule, lines, _ := strings.Cut(paragraph, "\n")
		if result := decideLines(t, choice.ReplaceAllString(lines, "$1")); result.Verdict != check.Linearizable {
			t.Errorf("%s The right history is %v.", rule, result)
		}
		if result := decideLines(t, choice.ReplaceAllString(lines, "$2")); result.Verdict != check.Violated {
			t.Errorf("%s The wrong history is %v.", rule, result)
		}
	}
}

func TestAVerdictSaysWhatItLeavesOpenAboutConsumers(t *testing.T) {
	const beginning = `{"kind":"stream"}
		{"kind":"publish","id":1,"call":0,"return":0,"outcome":"ok","subject":"a","seq":1}
		{"kind":"consumer","consumer":"c","call":1,"return":1}
		{"kind":"publish","id":2,"call":2,"return":2,"outcome":"ok","subject":"a","seq":2}
	`
	if result := decideLines(t, beginning); result.Remarks != nil {
		t.Errorf("without a delivery: %q", result.Remarks)
	}

	const (
		plain    = `{"kind":"deliver","id":3,"call":3,"return":3,"outcome":"ok","consumer":"c","seq":2,"value":2}` + "\n"
		numbered = `{"kind":"deliver","id":4,"call":4,"return":4,"outcome":"ok","consumer":"c","seq":2,"value":2,"attempt":2,"consumer_seq":2}` + "\n"
		reset    = `{"kind":"reset-consumer","id":5,"call":5,"return":5,"outcome":"ok","consumer":"c"}`
		watch    = `{"kind":"watch","id":3,"call":3,"return":3,"outcome":"ok","consumer":"c","at":0,"seq":2,"value":2}`
	)
	for _, c := range []struct{ lines, unchecked, remark string }{
		{lines: plain, remark: ConsumersUnnumbered},
		{lines: plain + reset, remark: ConsumersUnnumbered},
		{lines: plain + numbered, unchecked: partlyNumbered},
		{lines: numbered + reset, unchecked: wasReset},
		{lines: watch, unchecked: "deliver_policy"},
	} {
		result := decideLines(t, beginning+c.lines)
		unchecked, remarks := strings.Join(result.Unchecked, ""), strings.Join(result.Remarks, "")
		if result.Verdict != check.Linearizable || (unchecked == "") != (c.unchecked == "") || !strings.Contains(unchecked, c.unchecked) || remarks != c.remark {
			t.Errorf("%s: %v, unchecked %q, remarks %q", c.lines, result, unchecked, remarks)
		}
	}
}

func TestAPartialHistoryLeavesTheLimitsOfAConsumerOpen(t *testing.T) {
	result := decideLines(t, `{"kind":"stream","partial":true}
		{"kind":"consumer","consumer":"c","call":0,"deliver_policy":"all","ack_wait":30,"max_ack_pending":1}
		{"kind":"deliver","consumer":"c","id":1,"call":1,"return":1,"outcome":"ok","seq":7,"value":7,"attempt":2,"consumer_seq":9}`)
	remarks := strings.Join(result.Remarks, "; ")
	if result.Verdict == check.Violated || !strings.Contains(remarks, "ack_wait") || !strings.Contains(remarks, "max_ack_pending") {
		t.Errorf("%v, with the remarks %q", result, remarks)
	}
}

func TestAcksAreNoLimitThatLetsAReservedMessageComeEarly(t *testing.T) {
	const lines = `
		{"kind":"consumer","consumer":"c","call":0,"deliver_policy":"all","ack_wait":50}
		{"kind":"publish","id":1,"call":1,"return":1,"outcome":"ok","subject":"a","seq":1}
		{"kind":"deliver","id":2,"call":10,"return":10,"outcome":"ok","consumer":"c","seq":1,"value":1,"attempt":2,"consumer_seq":2,"after_failure":true}`
	if result := decideLines(t, `{"kind":"stream","retention":"interest"}`+lines); result.Verdict != check.Violated {
		t.Errorf("without a limit: %v", result)
	}
	if result := decideLines(t, `{"kind":"stream","retention":"interest","max_age":1000}`+lines); result.Verdict == check.Violated {
		t.Errorf("with max_age: %v", result)
	}
}

func TestDrainedConsumerWithoutConsumerSeqHasGotEveryMessage(t *testing.T) {
	const (
		published = `
			{"kind":"publish","id":1,"call":1,"return":1,"outcome":"ok","subject":"a","seq":1}
			{"kind":"publish","id":2,"call":2,"return":2,"outcome":"ok","subject":"b","seq":2}`
		first  = `{"kind":"deliver","id":3,"call":3,"return":3,"outcome":"ok","consumer":"c","seq":1,"value":1}` + "\n"
		second = `{"kind":"deliver","id":4,"call":4,"return":4,"outcome":"ok","consumer":"c","seq":2,"value":2}` + "\n"
	)
	for _, c := range []struct{ options, deliveries, lost string }{
		{options: `"drained":true`, deliveries: first + second},
		{options: `"drained":true`, deliveries: second, lost: "lost message 1"},
		{options: `"drained":true`, deliveries: first, lost: "lost message 2"},
		{options: `"drained":true`, lost: "lost message 1"},
		{options: `"drained":true,"subject":"b"`, deliveries: second},
		{options: `"drained":true,"deliver_policy":"new","return":1`, deliveries: second},
		{options: `"drained":false`, deliveries: first},
	} {
		result := decideLines(t, `{"kind":"stream"}
			{"kind":"consumer","consumer":"c","call":0,`+c.options+"}"+published+"\n"+c.deliveries)
		unchecked := strings.Join(result.Unchecked, "; ")
		if result.Verdict != check.Linearizable || (unchecked == "") != (c.lost == "") || !strings.Contains(unchecked, c.lost) {
			t.Errorf("%+v: %v, unchecked %q", c, result, unchecked)
		}
	}
}

func TestAPartialHistoryAsksAboutAMessageThatADrainedConsumerLacks(t *testing.T) {
	const lines = `{"kind":"stream","partial":true}
		{"kind":"consumer","consumer":"c","drained":true}
		{"kind":"publish","id":1,"call":1,"return":2,"outcome":"ok","subject":"a","seq":7}
		{"kind":"publish","id":2,"call":3,"return":4,"outcome":"ok","subject":"a","seq":8}
		{"kind":"deliver","consumer":"c","id":3,"call":5,"return":6,"outcome":"ok","seq":8,"value":99}`
	if result := decideLines(t, lines); len(result.Unchecked) != 1 || !strings.Contains(result.Unchecked[0], "skipped message 7") {
		t.Errorf("with a gap, it leaves unchecked %q", result.Unchecked)
	}
	const other = `
		{"kind":"deliver","consumer":"c","id":4,"call":4,"return":5,"outcome":"ok","seq":7,"value":98}`
	if result := decideLines(t, lines+other); len(result.Unchecked) != 0 {
		t.Errorf("without a gap, it leaves unchecked %q", result.Unchecked)
	}
}

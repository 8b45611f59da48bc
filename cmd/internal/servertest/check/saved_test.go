package check

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func checkText(t *testing.T, text string) *Report {
	path := filepath.Join(t.TempDir(), "history.jsonl")
	must(0, os.WriteFile(path, []byte(text), 0o644))
	return must(Saved(path))
}

// checkSavedCopy demands that the histories of a report get the same verdicts from a file.
func checkSavedCopy(t *testing.T, live *Report) {
	path := filepath.Join(t.TempDir(), "history.jsonl")
	must(0, live.Save(path))
	saved := must(Saved(path))

	verdicts := regexp.MustCompile(`(?m)^(Stream \S+|Violations): .*`)
	if got, want := verdicts.FindAllString(saved.String(), -1), verdicts.FindAllString(live.String(), -1); !slices.Equal(got, want) {
		t.Errorf("from the file: %q\nlive: %q", got, want)
	}
}

func TestTheManualsHistoryGetsTheManualsReports(t *testing.T) {
	manual := strings.ReplaceAll(string(must(os.ReadFile("../../../../docs/histories.md"))), "\n    ", "\n")
	lines := regexp.MustCompile(`(?m)^\{"kind".*\n`).FindAllString(manual, -1)
	withWorker := checkText(t, strings.Join(lines, ""))
	withWorker.RequireSearches()
	if withWorker.Incomplete() || !strings.Contains(withWorker.String(), "PRICES: linearizable.\n  Not asked for: whether a consumer") {
		t.Errorf("with the worker:\n%s", withWorker)
	}

	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, `"consumer"`) })
	right := strings.Join(lines, "")
	lines[4] = strings.Replace(lines[4], `"seq":2,"value":2`, `"seq":1,"value":1`, 1)

	for text, violations := range map[string]int{right: 0, strings.Join(lines, ""): 1} {
		report := checkText(t, text)
		if len(report.Violations) != violations || !strings.Contains(manual, report.String()) {
			t.Errorf("the manual does not show:\n%s", report)
		}
		var page strings.Builder
		must(0, report.WriteHTML(&page))
		if !strings.Contains(page.String(), "#4 get-last price") {
			t.Error("the page lacks Porcupine's picture")
		}
		top, _, _ := strings.Cut(page.String(), "operations succeeded")
		if want := []string{"The check has passed", "The check has failed"}[violations]; !strings.Contains(top, want) {
			t.Errorf("the page does not begin with %q", want)
		}
		if violations > 0 && !strings.Contains(page.String(), "#4 from 50 to 60 ns") {
			t.Error("the times have no unit")
		}
	}

	miscounted := right + `{"kind":"info","stream":"PRICES","id":5,"call":90,"return":95,"outcome":"ok","last_seq":2,"messages":0}`
	if report := checkText(t, miscounted).String(); !strings.Contains(report, "explains (#5 info -> messages 0, last seq 2)") {
		t.Error(report)
	}
}

func TestAFilePassesOnlyIfAllThatItAsksIsDecided(t *testing.T) {
	const publish = `{"kind":"publish","stream":"S","id":1,"call":0,"return":1,"subject":"a","outcome":"ok","seq":1}`
	const passed = "No violation was found."
	for _, c := range []struct{ fields, lastLine string }{
		{fields: `"retention":"limits"`, lastLine: passed},
		{fields: `"partial":true`, lastLine: passed},
		{fields: `"retention":"interest","partial":true`, lastLine: passed},
		{fields: `"retention":"interest"`, lastLine: `because acks remove its messages; declare the stream with "partial":true`},
		{fields: `"retention":"other"`, lastLine: "Not checked: whether stream S is linearizable"},
		{fields: `"not_checked":["the reads"]`, lastLine: "Not checked: in stream S, the reads."},
	} {
		report := checkText(t, `{"kind":"stream","stream":"S",`+c.fields+"}\n"+publish)
		lines := strings.Split(report.summary(), "\n")
		if report.Incomplete() != (c.lastLine != passed) || !strings.Contains(lines[len(lines)-1], c.lastLine) {
			t.Errorf("%s:\n%s", c.fields, report)
		}

		if report.RequireSearches(); report.Incomplete() != (c.fields != `"retention":"limits"`) {
			t.Errorf("%s, with a search demanded:\n%s", c.fields, report)
		}
	}
}

func TestTheReportSaysWhatAMissingFieldHasExcused(t *testing.T) {
	report := checkText(t, `{"kind":"stream","stream":"S","max_age":1000000}
{"kind":"publish","stream":"S","id":1,"call":0,"return":1,"subject":"a","outcome":"ok","seq":1}
{"kind":"final","stream":"S","last_seq":1,"contents":[]}`)
	if !strings.Contains(report.String(), "max_age may have removed them") || !report.Incomplete() {
		t.Error(report)
	}
}

func TestAFileWithoutOperationsDoesNotPass(t *testing.T) {
	for _, text := range []string{"\n", `{"kind":"stream","stream":"S"}`} {
		if report := checkText(t, text); !report.Incomplete() || strings.Contains(report.String(), "linearizable") {
			t.Errorf("%s:\n%s", text, report)
		}
	}
}

func TestTheReportAsksForAllWritesOnlyIfThatHelps(t *testing.T) {
	const publish = `{"kind":"publish","stream":"S","id":1,"call":0,"return":1,"subject":"a","outcome":"ok","seq":1}`
	for _, c := range []struct{ retention, reason, advice string }{
		{retention: "limits", reason: "the history may lack some of the stream's writes", advice: "record all writes"},
		{retention: "interest", reason: "acks remove its messages", advice: "leave that flag out, because stream S"},
		{retention: "other", reason: "it may remove any message", advice: "leave that flag out, because stream S"},
	} {
		report := checkText(t, `{"kind":"stream","stream":"S","partial":true,"retention":"`+c.retention+`"}`+"\n"+publish)
		report.RequireSearches()
		if text := report.String(); !strings.Contains(text, "not searched, because "+c.reason) || !strings.Contains(text, "demands; "+c.advice) {
			t.Errorf("%s:\n%s", c.retention, text)
		}
	}
}

func TestTheReportOfAFileSaysWhatIsWrongWithARead(t *testing.T) {
	const start = `{"kind":"stream","stream":"S"}
{"kind":"publish","stream":"S","id":1,"call":0,"return":1,"subject":"a","outcome":"ok","seq":1}
{"kind":"get-last","stream":"S","id":2,"call":2,"return":3,`
	for _, c := range []struct{ read, want string }{
		{`"subject":"a","outcome":"rejected","code":10037}`, "read a and saw nothing"},
		{`"subject":"b","outcome":"rejected","code":10037}`, "Stream S: linearizable"},
		{`"subject":"a","outcome":"rejected","code":10003}`, "Stream S: linearizable"},
		{`"subject":"a","outcome":"ok","seq":1,"value":7}`, "saw message 1, with the value 7"},
		{`"subject":"a","outcome":"ok","seq":5,"value":7}`, "nobody wrote: operation #2 saw sequence 5."},
		{`"subject":"a","outcome":"ok","seq":5,"value":7}`, `"partial":true`},
	} {
		if report := checkText(t, start+c.read).String(); !strings.Contains(report, c.want) {
			t.Errorf("%s: want %q in:\n%s", c.read, c.want, report)
		}
	}
}

func TestTheReportBeginsWithTheWorstHarm(t *testing.T) {
	report := checkText(t, `{"kind":"stream","stream":"A"}
{"kind":"publish","stream":"A","id":1,"call":0,"return":1,"subject":"a","msg_id":"m","outcome":"ok","seq":1}
{"kind":"publish","stream":"A","id":2,"call":2,"return":3,"subject":"a","msg_id":"m","outcome":"ok","seq":2}
{"kind":"stream","stream":"B"}
{"kind":"publish","stream":"B","id":1,"call":0,"return":1,"subject":"b","outcome":"ok","seq":1}
{"kind":"final","stream":"B","last_seq":0,"contents":[]}
`)
	text := report.String()
	if !strings.HasPrefix(text, "lost message (1):") || !strings.HasSuffix(text, "Violations: duplicate stored (1), lost message (1).\n") {
		t.Errorf("want the loss as the first section, and the last line in the order of the alphabet:\n%s", text)
	}

	var page strings.Builder
	must(0, report.WriteHTML(&page))
	if _, sections, _ := strings.Cut(page.String(), "<h3>"); !strings.HasPrefix(sections, "lost message") {
		t.Errorf("the first section of the page is %.40q", sections)
	}
	if strings.Contains(page.String(), "Porcupine's picture of this violation") {
		t.Error("the page credits Porcupine with a violation that a short proof has shown")
	}
}

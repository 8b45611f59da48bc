//go:build unix

package apptest

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"weir/sim/internal/testcluster"
)

// How many lines a report shows of the output of the test, and of each service.
const testLines, serviceLines = 30, 10

// show prints what has happened in a run.
func (r *runner) show(res *result) {
	r.say("")
	if e := res.explanation; e.Excerpt != "" {
		r.say("%s", e.Excerpt)
	}
	r.section("Permissions have refused these operations:", res.explanation.Denials)
	r.section("The servers list these problems:", res.explanation.Problems)
	for _, p := range res.processes[1:] {
		r.section(fmt.Sprintf("The output of %s, from all its starts in this run, ends with:", p.label), lastLines(p.output, serviceLines))
	}

	ending := "The test has passed."
	switch {
	case res.hung:
		ending = fmt.Sprintf("The test has not ended within %s. If it only needs more time, raise --timeout.", seconds(r.limit))
	case res.failed():
		ending = fmt.Sprintf("The test has ended with %s.", res.failure)
	}
	if output := lastLines(res.processes[0].output, testLines); output != "" {
		r.section(ending+" Its output ends with:", output)
	} else {
		r.say("%s It has printed nothing.\n", ending)
	}

	if res.failedByFault() {
		for _, hint := range r.hints(res) {
			r.say("%s\n", hint)
		}
	}
}

func (r *runner) section(heading, lines string) {
	if lines != "" {
		r.say("%s\n%s", heading, lines)
	}
}

// colours matches the sequences with which programs colour their output even in a file.
var colours = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// lastLines returns the last lines of a program's output that are not blank, indented and each cut to a length that a terminal can show.
func lastLines(output string, count int) string {
	const lineBytes = 400
	lines := strings.FieldsFunc(colours.ReplaceAllString(output, ""), func(r rune) bool { return r == '\n' || r == '\r' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	var text strings.Builder
	for _, line := range lines[max(len(lines)-count, 0):] {
		if len(line) > lineBytes {
			line = strings.ToValidUTF8(line[:lineBytes], "") + "..."
		}
		fmt.Fprintf(&text, "  %s\n", line)
	}
	return text.String()
}

// lostAnswer matches the words with which client libraries report a request that has got no answer.
var lostAnswer = regexp.MustCompile(`(?i)time[ds]? ?out|deadline exceeded|disconnect|connection.{0,8}(closed|lost|reset)`)

// hasGivenUp reports whether a test without services has ended at the error that its last fault has caused, without another request. Such a
// run shows no wrong result.
func (r *runner) hasGivenUp(res *result) bool {
	if len(r.services) > 0 || res.hung || res.Truncated {
		return false
	}
	struck := res.struck().last()
	// A program that misreads a failed read may end without another request too, so a read needs more evidence.
	if struck.verb() == "get" && !lostAnswer.MatchString(res.processes[0].output) {
		return false
	}

	waited := false
	for _, m := range res.Messages {
		cleansUp := m.Operation.Verb == "call" && strings.Contains(m.Operation.Subject, ".DELETE.")
		if m.Faults == res.FaultsMet && m.Kind == testcluster.Request && !cleansUp {
			return false
		}
		waited = waited || m.Awaited && m.Operation.Fits(struck.Operation)
	}
	return waited
}

// hints returns the reasons for which a run may have failed although the program has no bug.
func (r *runner) hints(res *result) (hints []string) {
	const service = "If your program relies on being restarted after an error, start it with --service 'COMMAND', apart from the test.\n" +
		"Only services then get faults, and a service starts again whenever it ends. Otherwise, let the code retry its requests."
	switch {
	case r.hasGivenUp(res):
		return []string{"The test has sent no request after the fault, so it has probably given up at its first error or timeout.\n" + service}
	case len(r.services) == 0 && lostAnswer.MatchString(res.processes[0].output):
		hints = append(hints, "The output mentions a timeout or a lost connection. If the test has not seen a wrong result, it has merely given up.\n"+service)
	case len(r.services) > 0 && hasUnansweredRequest(res):
		hints = append(hints, "A request of the test has got no answer. NATS does not repeat a request to a service, so the test has to\n"+
			"try again, as every real caller does.")
	}

	struck := res.struck().last()
	redelivers := struck.Do == crash || struck.Message == "ack" || struck.Message == "delivery" || len(r.services) > 0 && struck.Do == lose
	switch {
	case res.hung:
	case res.Stalled:
		hints = append(hints, fmt.Sprintf("The test has ended %.1f s after the fault, while the connection was still held. If it has merely run out\n"+
			"of patience, let it wait for its result until it has it. A hold can last %v.", res.SinceFault.Seconds(), longestHold(res.faults)))
	case redelivers && res.SinceFault < res.AckWait:
		hints = append(hints, fmt.Sprintf("The test has ended %.1f s after the fault, and so within the ack wait of %v. If it misses a message that\n"+
			"had no ack yet, let it wait longer, or shorten the ack wait. An acknowledged message does not come again.", res.SinceFault.Seconds(), res.AckWait))
	}
	return hints
}

func longestHold(c faults) string {
	return slices.MaxFunc(c, func(a, b fault) int { return int(a.Seconds - b.Seconds) }).duration().String()
}

func hasUnansweredRequest(res *result) bool {
	open := 0
	for _, m := range res.Messages {
		switch {
		case m.Process != testName || m.Operation.Verb != "publish":
		case m.Awaited:
			open++
		case m.Kind == testcluster.Answer:
			open--
		}
	}
	return open > 0
}

// saveFaults writes the replay file. If that fails, it prints the file, because the search may have taken long.
func (r *runner) saveFaults(c faults) {
	if err := os.WriteFile(r.Save, c.encode(), 0o644); err != nil {
		r.say("The faults cannot be saved (%v). To run them again, give --replay a file with this text:\n%s", err, c.encode())
		return
	}
	r.say("To run this case again, add --replay %s to the same command.", r.Save)
}

// saveTimeline writes the whole timeline of a run, and the output of its processes.
func (r *runner) saveTimeline(res *result) {
	text := fmt.Sprintf("%v\n\n%s", res.struck(), res.explanation.Timeline)
	for _, p := range res.processes {
		text += fmt.Sprintf("\nThe output of %s:\n%s", p.label, p.output)
	}
	file := strings.TrimSuffix(r.Save, ".json") + ".timeline.txt"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		r.say("The whole timeline cannot be saved: %v", err)
		return
	}
	r.say("The whole timeline and the output are in %s.", file)
}

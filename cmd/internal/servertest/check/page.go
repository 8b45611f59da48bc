package check

import (
	"cmp"
	_ "embed"
	"html/template"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"weir/cmd/internal/servertest/judge"
)

//go:embed page.html
var pageSource string

// WriteHTML writes the report as a self-contained page for a reader who was not there: what was checked, when and how, the faults and the
// violations on one timeline, and a picture of each example.
func (r *Report) WriteHTML(w io.Writer) error {
	page, err := template.New("page").Funcs(template.FuncMap{"bars": bars, "drawnSteps": drawnSteps, "picture": picture}).Parse(pageSource)
	if err != nil {
		return err
	}
	return page.Execute(w, map[string]any{
		"Report": r, "Summary": strings.Split(r.summary(), "\n"), "Timeline": r.timeline(), "Clock": judge.ClockLayout,
		"Lasted": r.Ended.Sub(r.Began).Round(time.Second), "Headline": r.headline(),
	})
}

// headline is the verdict at the top of the page, with its CSS class.
type headline struct{ Class, Text string }

func (r *Report) headline() headline {
	switch {
	case len(r.Violations) > 0:
		return headline{Class: "failed", Text: "The check has failed. " + r.listViolations()}
	case r.Incomplete():
		return headline{Class: "partial", Text: "The check is incomplete."}
	case len(r.verdict.Undecided()) > 0 || len(r.Notes) > 0:
		return headline{Class: "partial", Text: "The check has passed, with the reservations below."}
	}
	return headline{Class: "passed", Text: "The check has passed."}
}

// row is a line of the timeline: the faults of one server, or the violations of one class.
type row struct {
	Name  string
	Wrong bool
	Spans []span
}

// span is a part of the timeline, in percent.
type span struct {
	Text        string
	Left, Width float64
}

// timelineSteps is the resolution of the timeline. Violations within one step get one mark.
const timelineSteps = 400

func (r *Report) timeline() []row {
	whole := max(r.Ended.Sub(r.Began), 1)
	position := func(t time.Time) float64 {
		share := min(max(float64(t.Sub(r.Began))/float64(whole), 0), 1)
		return math.Round(share*timelineSteps) * 100 / timelineSteps
	}
	var rows []row
	for _, server := range r.Servers {
		faults := row{Name: server.Name}
		for _, f := range r.Faults {
			if f.Server == server.Name {
				left := position(f.Began)
				faults.Spans = append(faults.Spans, span{Text: cmp.Or(f.Label, f.Name), Left: left, Width: position(f.Ended) - left})
			}
		}
		rows = append(rows, faults)
	}
	for _, group := range r.Violations {
		seen := row{Name: group.Class, Wrong: true}
		for _, t := range slices.SortedFunc(slices.Values(group.Times), time.Time.Compare) {
			seen.Spans = append(seen.Spans, span{Left: position(t)})
		}
		seen.Spans = slices.Compact(seen.Spans)
		rows = append(rows, seen)
	}
	return rows
}

// bar is a step placed on the time axis, in percent.
type bar struct {
	judge.Step
	Left, Width int
}

// Interval adds the unit to the times of an operation from a file, whose label begins with the operation's number.
func (b bar) Interval() string {
	if strings.HasPrefix(b.Label, "#") {
		return b.Label + " ns"
	}
	return b.Step.Interval()
}

// bars spaces the calls and returns of a proof evenly. Only their order matters, and to scale a gap of microseconds would be invisible.
func bars(steps []judge.Step) []bar {
	var times []time.Time
	for _, s := range steps {
		times = append(times, s.Call, s.Return)
	}
	slices.SortFunc(times, time.Time.Compare)
	position := func(t time.Time) int { return 100 * slices.IndexFunc(times, t.Equal) / (len(times) - 1) }
	var placed []bar
	for _, s := range steps {
		placed = append(placed, bar{s, position(s.Call), position(s.Return) - position(s.Call)})
	}
	return placed
}
